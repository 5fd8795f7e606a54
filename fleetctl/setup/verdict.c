/* SPDX-License-Identifier: Apache-2.0 */
/* The end of setup: checks that the cluster is as it was asked for, and says what the user should know. */
#include <config.h>

#include "base/alloc.h"
#include "base/times.h"
#include "fleetctl/addons/install.h"
#include "fleetctl/output/output.h"
#include "fleetctl/overview/addons.h"
#include "fleetctl/setup/run.h"
#include "fleetctl/wait/retry.h"

#define FIT_MS 30000u /* For a host whose services have just started. */

static char *join_names(const json_t *names)
{
    _cleanup_(strlist_done) struct strlist list = {0};

    JSON_FOREACH (name, names)
        strlist_add(&list, json_string_value(name));
    return strlist_join(&list, ", ");
}

static bool check_hosts(struct setup *s)
{
    _cleanup_(json_decrefp) json_t *warnings = json_object();
    const char *text;
    json_t *names;
    bool ok = true;

    for (size_t i = 0; i < s->count; i++) {
        if (host_takes_part(&s->plan.hosts[i])) {
            ok &= setup_check_host(s, i, NULL, FIT_MS, warnings);
        } else if (s->plan.hosts[i].part == PART_SILENT && !s->hosts[0].is_named) {
            print_error(
                "%s was not set up: repair it, or replace it with fleetctl setup --replace=MACHINE HOST",
                s->hosts[i].destination);
            ok = false;
        }
    }
    json_object_foreach (warnings, text, names) {
        _cleanup_(freep) char *all = join_names(names);

        print_warning("%s: %s", all, text);
    }
    return ok;
}

/* Returns the contact when the voters are complete, or NULL. */
static const struct survey *wait_for_voters(struct setup *s)
{
    const uint64_t end_ms = now_ms() + SETUP_SETTLE_MS;
    const struct survey *contact;

    while ((contact = setup_refresh(s)) != NULL) {
        const struct votes votes = members_count_votes(contact->members);

        if (votes.working >= votes.expected && votes.working == votes.present)
            return contact;
        if (now_ms() >= end_ms || pause_ms(SETUP_POLL_MS) < 0) {
            print_error("Only %zu of %zu voters work: see fleetctl list-members", votes.working,
                        votes.expected > votes.present ? votes.expected : votes.present);
            break;
        }
    }
    return NULL;
}

/* A command without hosts upgrades the whole cluster. 'others' are the members without a login, by ID. */
static bool check_versions(struct setup *s, const struct survey *contact, const json_t *others)
{
    const size_t host = (size_t)(contact - s->latest);
    _cleanup_(json_decrefp) json_t *machines = NULL;
    const char *version;
    bool ok = true;

    if (s->hosts[0].is_named || json_object_size(others) == 0)
        return true;
    if (!SETUP_STEP(s, host, "fleetctl", "list-machines", "--output=json"))
        return false;
    machines = json_loads(s->sessions.items[host].output, 0, NULL);
    version = ctl_api_text(ctl_api_find(machines, "machine", contact->id), "version");
    JSON_FOREACH (machine, machines) {
        const json_t *member = json_object_get(others, ctl_api_text(machine, "machine"));

        if (member == NULL || streq(ctl_api_text(machine, "version"), version))
            continue;
        print_error("%s runs fleet %s, not %s: name its login, as in fleetctl setup root@HOST",
                    ctl_api_text(member, "hostname"), ctl_api_text(machine, "version"), version);
        ok = false;
    }
    return ok;
}

static bool check_membership(struct setup *s, const struct survey *contact)
{
    _cleanup_(json_decrefp) json_t *others = members_machines(contact->members);
    const char *id;
    json_t *member;

    for (size_t i = 0; i < s->count; i++)
        if (host_takes_part(&s->plan.hosts[i]) &&
            (!streq(s->latest[i].cluster, s->cluster.id) || json_object_del(others, s->hosts[i].id) < 0)) {
            print_error("%s does not confirm that it is a member of \"%s\"", s->hosts[i].destination,
                        s->cluster.name);
            return false;
        }
    json_object_foreach (others, id, member)
        print_warning("the %s machine %s was neither changed nor checked: setup has no login there",
                      ctl_api_text(member, "state"), ctl_api_text(member, "hostname"));
    return check_versions(s, contact, others);
}

/* Connects as later commands do: by a new login, and without sudo. */
static bool connect_to(struct ctl *ctl, const char *destination)
{
    struct err err = {0};
    int r;

    ctl_api_free(TAKE_PTR(ctl->api));
    free(ctl->options.tunnel);
    free(ctl->options.endpoint);
    ctl->options.tunnel = xstrdup(destination);
    ctl->options.endpoint = xstrdup(OPTIONS_ENDPOINT_DEFAULT);
    r = ctl_api_new(&ctl->options, &ctl->api, &err)
            ?: ctl_api_call(ctl->api, "GET", "status", NULL, 0, NULL, &err);
    if (r < 0)
        ctl_fail(
            &err, r,
            "Commands do not work through %s; if ssh shares an older connection, end it with ssh -O exit",
            destination);
    return r >= 0;
}

static void summarize(const struct setup *s, const struct survey *contact)
{
    _cleanup_(json_decrefp) json_t *by_id = members_machines(contact->members);
    const size_t machines = json_object_size(by_id);
    const size_t spare = (members_count_votes(contact->members).working - 1) / 2;

    if (spare > 0)
        print_line("The cluster \"%s\" has %zu machines, and survives the loss of %zu voter%s",
                   s->cluster.name, machines, spare, spare == 1 ? "" : "s");
    else
        print_line("The cluster \"%s\" has %zu machine%s; it needs three voters to survive the loss of one",
                   s->cluster.name, machines, machines == 1 ? "" : "s");
    if (s->plan.service_network != NULL && machines > 1)
        print_line("Traffic between units is not encrypted: fleetctl add --now mesh -E NETWORK=10.97.0.0/24");
}

static void name_outdated_addons(struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *units = NULL, *addons = NULL;

    if (ctl_read_all(ctl, "units", "units", false, &units, &(struct err){0}) == 0)
        addons = overview_addons(units);
    JSON_FOREACH (addon, addons)
        if (ctl_api_number(addon, "version") < ctl_api_number(addon, "shippedVersion"))
            print_line("The add-on %s is outdated: apply its directory again, with --install",
                       ctl_api_text(addon, "name"));
}

/* No heartbeat is sent during these calls, so the locks end first. */
static bool install_programs(struct setup *s)
{
    const struct survey *contact = survey_contact(s->latest, s->count, s->cluster.id);

    for (size_t i = 0; i < s->count; i++)
        SESSION_REQUEST(&s->sessions.items[i], "unlock");
    sessions_wait(&s->sessions);
    for (size_t i = 0; i < s->count; i++)
        if (s->plan.hosts[i].admits && strlist_has(&s->cluster.hosts, s->hosts[i].destination) &&
            &s->latest[i] != contact && !connect_to(s->ctl, s->hosts[i].destination))
            return false;
    return connect_to(s->ctl, contact->destination) && addon_install_stored(s->ctl) == CTL_EXIT_DONE;
}

/* The programs come first: without those of the add-on "mesh", a new host cannot reach the others' units. */
bool setup_verify(struct setup *s)
{
    const bool has_programs = install_programs(s);
    const struct survey *contact = check_hosts(s) ? wait_for_voters(s) : NULL;

    if (!has_programs || contact == NULL || !check_membership(s, contact))
        return false;
    summarize(s, contact);
    name_outdated_addons(s->ctl);
    return true;
}
