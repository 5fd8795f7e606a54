/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/setup/plan.h"

#include "base/alloc.h"
#include "base/hostname.h"
#include "fleetctl/check_host/checks.h"
#include "fleetctl/client/api.h"
#include "fleetctl/setup/addresses.h"
#include "protocol/url_probe.h"
#include "units/addon.h"

#define ID_PREFIX_MIN 8
#define OUTER_SINCE   "3.3" /* The first version with default_outer_ipv4 in fleet.conf. */

struct planner {
    const struct setup_input *input;
    struct setup_plan *plan;
    const struct survey *contact; /* NULL: there is no cluster, or it has no leader. */
    const json_t *machines;       /* The contact's array of members. */
    const char *unknown;          /* A value of --replace that names no machine. */
};

#define SAY(p, list, ...) strlist_take(&(p)->plan->list, xasprintf(__VA_ARGS__))
/* NOLINTBEGIN(bugprone-macro-parentheses): 'host' is a declarator. */
#define HOST_FOREACH(host, p) \
    for (const struct survey *host = (p)->input->hosts; host < (p)->input->hosts + (p)->input->count; host++)
/* NOLINTEND(bugprone-macro-parentheses) */

static struct host_plan *plan_of(const struct planner *p, const struct survey *host)
{
    return &p->plan->hosts[host - p->input->hosts];
}

/* A command that names hosts installs nothing on the others. */
static bool is_target(const struct planner *p, const struct survey *host)
{
    return host->is_named || !p->input->hosts[0].is_named;
}

unsigned setup_level_of(const char *version)
{
    if (strverscmp(version, "3.3") >= 0)
        return 15;
    if (strverscmp(version, "3.2") >= 0)
        return 14;
    return strverscmp(version, "3.1") >= 0 ? 13 : 12;
}

bool setup_refuses_restart(const json_t *members, const char *machine_id)
{
    return members_count_votes(members).present >= 3 && members_need(members, machine_id);
}

/* ---- replaced machines ---- */

static bool is_surveyed(const struct planner *p, const json_t *machine)
{
    HOST_FOREACH (host, p)
        if (host->has_data && !survey_is_foreign(host, p->input->id) &&
            streq(host->id, ctl_api_text(machine, "machineID")))
            return true;
    return false;
}

static bool is_removed(const struct planner *p, const json_t *machine)
{
    return !member_is_machine(machine) || strlist_has(&p->plan->removals, ctl_api_text(machine, "machineID"));
}

static void name_data(struct planner *p, const json_t *machine)
{
    const char *name = ctl_api_text(machine, "hostname");
    const json_t *mirrors = p->contact != NULL ? p->contact->mirrors : NULL;

    if (mirrors == NULL)
        SAY(p, warnings, "the cluster does not say which units have their data on %s", name);
    JSON_FOREACH (unit, mirrors) {
        if (!streq(ctl_api_text(unit, "homeID"), ctl_api_text(machine, "machineID")) ||
            streq(ctl_api_text(unit, "state"), "replicated"))
            continue;
        if (ctl_api_flag(unit, "hasCopy"))
            SAY(p, warnings, "only the lost %s has the newest data of %s; %s has an earlier copy", name,
                ctl_api_text(unit, "unit"), ctl_api_text(unit, "mirror"));
        else
            SAY(p, warnings, "only the lost %s has the data of %s", name, ctl_api_text(unit, "unit"));
    }
}

/* A repeated command finds the machine removed, or its name taken by the new host. */
static void plan_removal(struct planner *p, const char *word)
{
    const json_t *machine = ctl_api_find(p->machines, "hostname", word);

    JSON_FOREACH (other, p->machines)
        if (machine == NULL && strlen(word) >= ID_PREFIX_MIN &&
            str_has_prefix(ctl_api_text(other, "machineID"), word))
            machine = other;
    if (machine == NULL) {
        p->unknown = word;
        SAY(p, warnings, "--replace=%s removes nothing: %s", word,
            p->contact != NULL ? "the cluster has no such machine" : "no host reports a cluster's members");
    } else if (is_surveyed(p, machine)) {
        SAY(p, warnings, "--replace=%s removes nothing: that host responds, and is a member", word);
    } else if (!streq(ctl_api_text(machine, "state"), "lost")) {
        SAY(p, obstacles,
            "%s is %s, and only a lost machine is replaced: wait, or see fleetctl confirm-lost and "
            "remove-machine",
            word, ctl_api_text(machine, "state"));
    } else if (!is_removed(p, machine)) {
        strlist_add(&p->plan->removals, ctl_api_text(machine, "machineID"));
        SAY(p, actions, "remove the lost machine %s (%.8s)", ctl_api_text(machine, "hostname"),
            ctl_api_text(machine, "machineID"));
        name_data(p, machine);
    }
}

/* With a typing error in --replace, the new host would join, and the lost machine would stay. */
static void check_removals(struct planner *p)
{
    bool has_new = false;

    HOST_FOREACH (host, p)
        has_new |= host_is_new(plan_of(p, host));
    JSON_FOREACH (machine, p->machines)
        if (p->unknown != NULL && has_new && streq(ctl_api_text(machine, "state"), "lost") &&
            !is_removed(p, machine))
            SAY(p, obstacles, "the lost machine %s would stay: correct --replace=%s, or leave it out",
                ctl_api_text(machine, "hostname"), p->unknown);
}

/* What a host without data has in common with a machine; NULL: nothing. */
static const char *find_likeness(const struct survey *host, const json_t *machine)
{
    _cleanup_(freep) char *address = member_host(machine);

    if (streq(host->id, ctl_api_text(machine, "machineID")))
        return "machine ID";
    if (streq(host->hostname, ctl_api_text(machine, "hostname")))
        return "host name";
    return strlist_has(&host->addresses, address) ? "address" : NULL;
}

/* Returns whether the host has the place of a machine that is gone. */
static bool check_predecessors(struct planner *p, const struct survey *host)
{
    bool has_any = false;

    JSON_FOREACH (machine, p->machines) {
        const char *likeness = find_likeness(host, machine), *name = ctl_api_text(machine, "hostname");

        if (likeness == NULL || is_surveyed(p, machine))
            continue;
        has_any = true;
        if (is_removed(p, machine))
            continue;
        SAY(p, obstacles,
            "%s has the %s of the %s machine %s, but not its data: if that machine will not return, add "
            "--replace=%s",
            host->destination, likeness, ctl_api_text(machine, "state"), name, name);
        if (streq(ctl_api_text(machine, "state"), "lost"))
            name_data(p, machine);
    }
    return has_any;
}

/* ---- the part of each host ---- */

static bool is_repeated(const struct planner *p, const struct survey *host)
{
    for (const struct survey *other = p->input->hosts; other < host; other++)
        if (streq(other->id, host->id) && host->addresses.count > 0 &&
            strlist_has(&other->addresses, host->addresses.items[0]))
            return true;
    return false;
}

/* An interrupted run was about to create the cluster on this host. */
static enum host_part check_former_founder(struct planner *p, const struct survey *host)
{
    if (!host->responds)
        SAY(p, obstacles,
            "%s does not respond, and may have created the cluster: repair it, or delete "
            "~/.config/fleet/clusters/%s.conf",
            host->destination, p->input->name);
    return is_target(p, host) && host->responds ? PART_JOINER : PART_NONE;
}

static enum host_part choose_part(struct planner *p, const struct survey *host)
{
    bool lacks_member = p->contact == NULL;

    if (!host->responds && host->is_named) {
        SAY(p, obstacles, "%s cannot be surveyed: remove the cause above, or leave the host out",
            host->destination);
        return PART_SILENT;
    }
    if (!host->is_named && p->input->id == NULL && !host->has_data)
        return check_former_founder(p, host);
    if (survey_is_foreign(host, p->input->id)) {
        SAY(p, warnings, "%s belongs to another cluster now, and is dropped from the remembered hosts",
            host->destination);
        return PART_NONE;
    }
    if (!host->is_named && is_repeated(p, host))
        return PART_NONE;
    if (host->has_data)
        return PART_MEMBER;
    if (host->responds && is_target(p, host) &&
        (check_predecessors(p, host) || host->is_named || strlist_has(p->input->replace, host->hostname)))
        return PART_JOINER;
    JSON_FOREACH (machine, p->machines)
        lacks_member |= !is_surveyed(p, machine) && !is_removed(p, machine);
    if (!host->responds && lacks_member) {
        SAY(p, warnings, "%s does not respond, and is left as it is", host->destination);
        return PART_SILENT;
    }
    if (p->contact != NULL)
        SAY(p, warnings, "%s is replaced or is no member any more, so this laptop will forget it",
            host->destination);
    return p->contact != NULL ? PART_NONE : PART_SILENT;
}

static void check_pair(struct planner *p, const struct survey *a, const struct survey *b)
{
    const char *leader_a = ctl_api_text(a->status, "leader"), *leader_b = ctl_api_text(b->status, "leader");
    const char *address_a = plan_of(p, a)->address, *address_b = plan_of(p, b)->address;

    if (streq(a->id, b->id))
        SAY(p, obstacles, "%s and %s have the same machine ID: on a clone, run " NEW_ID, a->destination,
            b->destination);
    if (streq(a->hostname, b->hostname) && !(a->has_data && b->has_data))
        SAY(p, obstacles,
            "%s and %s have the same host name, %s: run \"hostnamectl set-hostname NAME\" on the new one",
            a->destination, b->destination, a->hostname);
    if (address_a != NULL && strlist_has(&b->addresses, address_a) &&
        (address_b == NULL || streq(address_a, address_b)))
        SAY(p, obstacles, "%s and %s have the same address, %s: choose others with --network=CIDR",
            a->destination, b->destination, address_a);
    if (*a->cluster != '\0' && *b->cluster != '\0' && !streq(a->cluster, b->cluster) && p->input->id == NULL)
        SAY(p, obstacles, "%s and %s belong to different clusters: name the hosts of only one",
            a->destination, b->destination);
    /* The contact decides which cluster a new host joins, so its word must not stand against another. */
    if ((a == p->contact || b == p->contact) && streq(a->cluster, b->cluster) && *leader_a != '\0' &&
        *leader_b != '\0' && !streq(leader_a, leader_b))
        SAY(p, obstacles, "%s and %s name different leaders: repeat the command after the election",
            a->destination, b->destination);
}

/* A cluster with such names can work, so this is no obstacle. check_pair() deals with equal host names. */
static void warn_of_namesakes(struct planner *p)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    JSON_FOREACH (machine, p->machines)
        if (!is_removed(p, machine))
            strlist_add(&names, ctl_api_text(machine, "hostname"));
    HOST_FOREACH (host, p)
        if (host_is_new(plan_of(p, host)) && !strlist_has(&names, host->hostname))
            strlist_add(&names, host->hostname);
    for (size_t i = 0; i < names.count; i++)
        for (size_t j = 0; j < i; j++)
            if (hostname_shares_machine_name(names.items[j], names.items[i])) {
                SAY(p, warnings, NAMESAKES ": run \"hostnamectl set-hostname NAME\" on one of them",
                    names.items[j], names.items[i]);
                break;
            }
}

static void check_member(struct planner *p, const struct survey *host)
{
    const json_t *machine = ctl_api_find(p->machines, "machineID", host->id);
    _cleanup_(freep) char *address = member_host(machine);

    if (p->input->id != NULL && *host->cluster != '\0' && !streq(host->cluster, p->input->id))
        SAY(p, obstacles,
            "%s belongs to another cluster than \"%s\": give that one its own name with --cluster=NAME",
            host->destination, p->input->name);
    else if (p->contact != NULL && machine == NULL &&
             (*host->cluster == '\0' || streq(host->cluster, p->contact->cluster)))
        SAY(p, obstacles,
            "%s has a cluster's data, but is no member of this one: see fleetctl check-host there",
            host->destination);
    else if (machine != NULL && p->input->network.family != 0 && !network_has(&p->input->network, address))
        SAY(p, warnings, "%s keeps its address %s: --network applies only to new hosts", host->hostname,
            address);
    plan_of(p, host)->starts = host->status == NULL && is_target(p, host);
    plan_of(p, host)->configures = host->is_unconfigured;
}

static bool has_ipv4(const struct survey *host)
{
    for (size_t i = 0; i < host->addresses.count; i++)
        if (strchr(host->addresses.items[i], ':') == NULL)
            return true;
    return false;
}

/* The service addresses and the containers of a new cluster have IPv4. A cluster with IPv6 that was formed by
 * hand can grow. */
static void check_address(struct planner *p, const struct survey *host, const char *peer)
{
    const char *address = plan_of(p, host)->address;
    const bool needs_ipv4 = strchr(peer, ':') == NULL;

    if (needs_ipv4 && host->addresses.count > 0 && !has_ipv4(host))
        SAY(p, obstacles,
            "%s has only IPv6, and setup needs IPv4 between the hosts: give it a public or private IPv4 "
            "address",
            host->destination);
    else if (needs_ipv4 && address != NULL && strchr(address, ':') != NULL)
        SAY(p, obstacles,
            "%s would use %s, and setup needs IPv4 between the hosts: choose such a range with "
            "--network=CIDR",
            host->destination, address);
    else if (address == NULL)
        SAY(p, obstacles, "%s has no address %s", host->destination,
            p->input->network.family != 0
                ? "in the range of --network: add one, or choose another range"
                : "with a default route for IPv4, or lacks iproute2: choose one with --network=CIDR");
}

static void check_new_host(struct planner *p, const struct survey *host)
{
    _cleanup_(freep) char *peer = member_host(json_array_get(p->machines, 0));

    if (strtol(host->systemd + (*host->systemd == 'v'), NULL, 10) < SYSTEMD_MIN)
        SAY(p, obstacles, "%s needs systemd %d or later, but runs %s: upgrade the distribution",
            host->destination, SYSTEMD_MIN, *host->systemd != '\0' ? host->systemd : "none");
    if (strlen(host->id) != 32)
        SAY(p, obstacles, "%s has no valid machine ID: run " NEW_ID, host->destination);
    addresses_choose(host, &p->input->network, peer, plan_of(p, host));
    check_address(p, host, peer);
}

/* Without a leader, hosts can only be started, or form the first cluster. */
static void plan_without_leader(struct planner *p)
{
    bool has_member = false, starts = false, has_new = false;

    HOST_FOREACH (host, p) {
        has_member |= plan_of(p, host)->part == PART_MEMBER;
        has_new |= host_is_new(plan_of(p, host));
        starts |= plan_of(p, host)->starts;
    }
    if (has_member && starts && has_new) {
        SAY(p, obstacles,
            "no host can join without a leader: first run setup for the members, which starts their fleetd");
    } else if (has_member && !starts) {
        SAY(p, obstacles,
            "none of these hosts reaches a leader: name a voter, or see docs/guide/emergency.md");
    } else if (!has_member && p->input->id != NULL) {
        SAY(p, obstacles,
            "no member of the remembered cluster \"%s\" responds: name one, or create another cluster with "
            "--cluster=NAME",
            p->input->name);
    } else if (!has_member && host_is_new(&p->plan->hosts[0])) {
        p->plan->hosts[0].part = PART_FOUNDER;
        p->plan->hosts[0].configures = true;
    }
}

/* ---- versions ---- */

static bool is_below_cluster(const struct planner *p, const char *version)
{
    HOST_FOREACH (host, p)
        if (strverscmp(version, host->version) < 0 &&
            setup_level_of(version) < ctl_api_count(host->status, "featureLevel"))
            return true;
    return false;
}

static void choose_package(struct planner *p, const struct survey *host)
{
    struct package *package = NULL;

    for (size_t i = 0; i < p->input->packages->count; i++)
        if (streq(p->input->packages->items[i].arch, host->arch))
            package = &p->input->packages->items[i];
    if (*host->format != '\0' && !streq(host->format, "tarball"))
        SAY(p, warnings, "%s has fleet %s from %s, which setup leaves alone", host->hostname, host->version,
            host->format);
    else if (package == NULL && (!streq(host->version, PACKAGE_VERSION) || host->is_unfinished ||
                                 p->input->packages->items[0].is_chosen))
        SAY(p, obstacles, "there is no tarball of fleet for %s (%s): name one with --package=FILE",
            host->destination, host->arch);
    else if (package == NULL || (streq(package->build, host->build) && !host->is_unfinished))
        return;
    else if (is_below_cluster(p, package->version))
        SAY(p, obstacles,
            "%s cannot get fleet %s, which is below the cluster's feature level: use a newer tarball",
            host->destination, package->version);
    else if (strverscmp(package->version, host->version) < 0 && !package->is_chosen)
        SAY(p, obstacles,
            "%s has fleet %s, which is newer than %s: use that version, or downgrade with --package=FILE",
            host->destination, host->version, package->version);
    else
        plan_of(p, host)->package = package;
}

static void warn_of_level(struct planner *p)
{
    HOST_FOREACH (host, p) {
        const struct package *package = plan_of(p, host)->package;

        if (package != NULL && host->status != NULL &&
            setup_level_of(package->version) > ctl_api_count(host->status, "featureLevel")) {
            SAY(p, warnings,
                "when all machines have fleet %s, the feature level rises, and a downgrade needs a backup: "
                "to defer that, see docs/guide/upgrade.md",
                package->version);
            return;
        }
    }
}

/* Hosts that start or join first may complete the voters. The same check precedes each restart. */
static void check_restarts(struct planner *p)
{
    HOST_FOREACH (host, p)
        if (plan_of(p, host)->starts || host_is_new(plan_of(p, host)))
            return;
    HOST_FOREACH (host, p)
        if (plan_of(p, host)->package != NULL && setup_refuses_restart(p->contact->members, host->id))
            SAY(p, obstacles,
                "a restart of %s would cost the majority: first repair or replace the other voters",
                host->hostname);
}

/* ---- the whole plan ---- */

static void plan_settings(struct planner *p, const struct survey *host)
{
    const struct package *package = host->has_data ? NULL : plan_of(p, host)->package;

    p->plan->private_ports =
        setup_level_of(package != NULL ? package->version : host->version) >= 14 ? "all" : "yes";
    p->plan->service_network = addresses_for_services(p->input->hosts, p->input->count) ?: "";
    if (*p->plan->service_network == '\0')
        SAY(p, warnings,
            "the hosts use all the usual ranges for services: choose one with fleetctl set "
            "service_network=CIDR");
}

/* The new host may be no entry host, or have a program of its own on such a port. "apply --install" knows
 * both. */
static void warn_of_entry_ports(struct planner *p, const struct survey *host)
{
    _cleanup_(freep) char *ports = strlist_join(&p->input->addons->entry_ports, ", ");

    if (host_is_new(plan_of(p, host)) && *host->firewall != '\0' && p->input->addons->entry_ports.count > 0)
        strlist_take(&p->plan->warnings,
                     xasprintf("setup does not open the published ports %s in %s on %s: afterwards, run "
                               "fleetctl apply --install publish/",
                               ports, host->firewall, host->hostname));
}

/* A member's outer_ipv4 may also come from the API or the environment. Then it is not the stored address. */
static bool has_own_outer(const struct planner *p, const struct survey *host)
{
    const json_t *machines = p->contact != NULL && host->has_data ? p->contact->machines : NULL,
                 *machine = ctl_api_find(machines, "machine", host->id);
    const char *effective = ctl_api_text(json_object_get(machine, "metadata"), OUTER_IPV4_KEY);

    if (machine == NULL)
        return host->has_own_outer;
    return !streq(effective, host->outer) || (*effective != '\0' && host->has_own_outer);
}

/* Any member counts, because the repetition of an interrupted upgrade finds some of them done. */
static bool is_upgrade(const struct planner *p)
{
    HOST_FOREACH (host, p)
        if (host->has_data && plan_of(p, host)->package != NULL)
            return true;
    return false;
}

/* An upgrade must not send the visitors of a working site elsewhere. So a member gets its first outer address
 * only from a run that names it and upgrades nothing. A wrong address is deleted by every run. */
static void plan_outer(struct planner *p, const struct survey *host)
{
    struct host_plan *plan = plan_of(p, host);
    const json_t *machine = ctl_api_find(p->machines, "machineID", host->id);
    _cleanup_(freep) char *inner = host_is_new(plan) ? xstrdup(plan->address ?: "") : member_host(machine);
    const char *version = plan->package != NULL ? plan->package->version : host->version, *outer;
    const bool is_first_of_member = !host_is_new(plan) && *host->outer == '\0';

    if (*inner == '\0' || has_own_outer(p, host) || strverscmp(version, OUTER_SINCE) < 0)
        return;
    outer = addresses_outer(host, inner, p->input->hosts, p->input->count);
    if (streq(outer, host->outer) || (!is_target(p, host) && *outer != '\0'))
        return;
    if (is_first_of_member && (!host->is_named || is_upgrade(p)))
        SAY(p, warnings,
            "the add-on dns would send visitors of %s to %s: to store %s for them, run fleetctl setup %s "
            "afterwards",
            host->hostname, inner, outer, host->destination);
    else if (*host->outer_file != '\0')
        SAY(p, obstacles,
            "%s on %s sets default_outer_ipv4: remove that line, and use the metadata outer_ipv4 for an "
            "address of your own",
            host->outer_file, host->hostname);
    else
        plan->outer = outer;
}

static void plan_firewalls(struct planner *p)
{
    _cleanup_(strlist_done) struct strlist addresses = {0};

    JSON_FOREACH (machine, p->machines)
        if (!is_removed(p, machine))
            strlist_take(&addresses, member_host(machine));
    HOST_FOREACH (host, p)
        if (plan_of(p, host)->address != NULL)
            strlist_add(&addresses, plan_of(p, host)->address);
    HOST_FOREACH (host, p)
        if (host_takes_part(plan_of(p, host)) && addresses.count > 0)
            addresses_plan_rules(host, &addresses, &p->input->addons->ports, plan_of(p, host),
                                 &p->plan->warnings);
    HOST_FOREACH (host, p)
        warn_of_entry_ports(p, host);
}

/* The list of members decides which cluster a host joins, whom the firewalls admit, and which hosts are
 * forgotten. */
static void check_witness(struct planner *p)
{
    const struct survey *witness = survey_missing_witness(p->input->hosts, p->input->count, p->input->id);
    bool uses_members = p->plan->removals.count > 0;

    HOST_FOREACH (host, p) {
        const struct host_plan *plan = plan_of(p, host);

        uses_members |= host_is_new(plan) || plan->add_rules.count + plan->remove_rules.count > 0 ||
                        (plan->part == PART_NONE && !host->responds);
    }
    if (p->contact != NULL && witness != NULL && uses_members && p->plan->obstacles.count == 0)
        SAY(p, obstacles, SETUP_NO_WITNESS, p->contact->destination, witness->destination);
}

static void describe_addons(const struct planner *p, const struct survey *host, struct strbuf *text)
{
    _cleanup_(strlist_done) struct strlist named = {0};

    for (size_t i = 0; i < p->input->addons->programs.count; i++) {
        _cleanup_(freep) char *package = program_package(p->input->addons->programs.items[i], host->systems);

        if (!strlist_has(&named, package))
            strbuf_addf(text, "%s %s", named.count == 0 ? "; install for the add-ons, if needed:" : "",
                        package);
        strlist_add(&named, package);
    }
}

static void describe(struct planner *p, const struct survey *host)
{
    const struct host_plan *plan = plan_of(p, host);
    _cleanup_(freep) char *added = strlist_join(&plan->add_rules, ", "),
                          *removed = strlist_join(&plan->remove_rules, ", ");
    _cleanup_(strbuf_done) struct strbuf text = {0};

    if (host_is_new(plan) && *host->missing != '\0')
        strbuf_addf(&text, "; install %s", host->missing);
    if (plan->package != NULL && (*host->version == '\0' || !host->has_data))
        strbuf_addf(&text, "; install fleet %s", plan->package->version);
    else if (plan->package != NULL)
        strbuf_addf(&text, "; replace fleet %s by %s", host->version,
                    streq(host->version, plan->package->version) ? "another build" : plan->package->version);
    if (plan->starts)
        strbuf_add(&text, "; start fleetd");
    if (plan->admits)
        strbuf_addf(&text, "; add %s to the group fleet", host->outsider);
    if (plan->add_rules.count > 0)
        strbuf_addf(&text, "; allow %s in %s", added, host->firewall);
    if (plan->remove_rules.count > 0)
        strbuf_addf(&text, "; remove %s from %s", removed, host->firewall);
    if (plan->address != NULL)
        strbuf_addf(&text, "; %s the cluster \"%s\" as %s", plan->part == PART_FOUNDER ? "create" : "join",
                    p->input->name, plan->address);
    else if (plan->configures)
        strbuf_add(&text, "; store the new cluster's settings");
    if (plan->outer != NULL && *plan->outer != '\0')
        strbuf_addf(&text, "; send visitors to %s", plan->outer);
    else if (plan->outer != NULL)
        strbuf_addf(&text, "; no longer send visitors to %s", host->outer);
    if (host_is_new(plan))
        describe_addons(p, host, &text);
    if (text.size > 0)
        SAY(p, actions, "%s:%s", host->hostname, text.text + 1);
}

void setup_plan_make(const struct setup_input *input, struct setup_plan *ret)
{
    struct planner planner = {input, ret, survey_contact(input->hosts, input->count, input->id), NULL, NULL},
                   *p = &planner;
    const struct survey *dissenter = survey_dissenter(input->hosts, input->count, input->id);

    *ret = (struct setup_plan){.hosts = xcalloc(input->count, sizeof *ret->hosts), .count = input->count};
    p->machines = p->contact != NULL ? json_object_get(p->contact->members, "members") : NULL;
    if (p->contact != NULL && dissenter != NULL)
        SAY(p, obstacles, SETUP_DISSENT, p->contact->destination, dissenter->destination);
    for (size_t i = 0; i < input->replace->count; i++)
        plan_removal(p, input->replace->items[i]);
    HOST_FOREACH (host, p) {
        plan_of(p, host)->part = choose_part(p, host);
        if (!host_takes_part(plan_of(p, host)))
            continue;
        (host->has_data ? check_member : check_new_host)(p, host);
        if (is_target(p, host))
            choose_package(p, host);
        plan_of(p, host)->admits = *host->outsider != '\0';
        for (const struct survey *other = input->hosts; other < host; other++)
            if (host_takes_part(plan_of(p, other)))
                check_pair(p, other, host);
    }
    (p->contact != NULL ? check_restarts : plan_without_leader)(p);
    if (ret->hosts[0].part == PART_FOUNDER && input->replace->count > 0)
        SAY(p, obstacles, "--replace needs a cluster: name one of its members, too");
    warn_of_level(p);
    warn_of_namesakes(p);
    check_removals(p);
    plan_firewalls(p);
    check_witness(p);
    HOST_FOREACH (host, p) {
        if (plan_of(p, host)->configures)
            plan_settings(p, host);
        if (host_takes_part(plan_of(p, host)))
            plan_outer(p, host);
        describe(p, host);
    }
}

void setup_plan_done(struct setup_plan *plan)
{
    for (size_t i = 0; i < plan->count; i++) {
        strlist_done(&plan->hosts[i].add_rules);
        strlist_done(&plan->hosts[i].remove_rules);
    }
    free(plan->hosts);
    strlist_done(&plan->removals);
    strlist_done(&plan->actions);
    strlist_done(&plan->warnings);
    strlist_done(&plan->obstacles);
    *plan = (struct setup_plan){0};
}
