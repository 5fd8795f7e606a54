/* SPDX-License-Identifier: Apache-2.0 */
/* Carries out the plan of setup. */
#include <config.h>

#include "base/alloc.h"
#include "base/times.h"
#include "fleetctl/output/output.h"
#include "fleetctl/setup/run.h"
#include "fleetctl/wait/retry.h"

#define PROGRESS(s, host, format, ...) \
    print_line("%s: " format, survey_name(&(s)->hosts[host]), ##__VA_ARGS__)

/* ---- steps on all hosts in parallel: each function requests its step if the host needs it ---- */

typedef bool request_fn(struct session *session, const struct survey *host, const struct host_plan *plan);
typedef void report_fn(struct setup *s, size_t host);

static bool on_all(struct setup *s, request_fn *request, report_fn *report)
{
    _cleanup_(freep) bool *requested = xcalloc(s->count, sizeof *requested);
    bool ok = true;

    for (size_t i = 0; i < s->count; i++)
        requested[i] = request(&s->sessions.items[i], &s->hosts[i], &s->plan.hosts[i]);
    for (size_t i = 0; i < s->count; i++)
        if (requested[i] && !setup_finish(s, i))
            ok = false;
        else if (requested[i] && report != NULL)
            report(s, i);
    return ok;
}

#define REQUEST_IF(condition, session, ...) ((condition) && (SESSION_REQUEST(session, __VA_ARGS__), true))

/* A member may have data but no programs, after a removal. */
static bool is_upgraded(const struct survey *host, const struct host_plan *plan)
{
    return plan->package != NULL && host->has_data && *host->format != '\0';
}

static bool request_packages(struct session *session, const struct survey *host, const struct host_plan *plan)
{
    if (host_is_new(plan))
        print_line("%s: installing packages", survey_name(host));
    return REQUEST_IF(host_is_new(plan), session, "packages", "podman");
}

static void report_packages(struct setup *s, size_t host)
{
    if (*s->sessions.items[host].output != '\0')
        PROGRESS(s, host, "installed %s", s->sessions.items[host].output);
}

static bool request_upload(struct session *session, const struct survey *host, const struct host_plan *plan)
{
    if (plan->package != NULL)
        session_upload(session, &plan->package->archive);
    return plan->package != NULL;
}

static bool request_install(struct session *session, const struct survey *host, const struct host_plan *plan)
{
    return REQUEST_IF(plan->package != NULL && !is_upgraded(host, plan), session, "install");
}

static void report_install(struct setup *s, size_t host)
{
    PROGRESS(s, host, "installed fleet %s", s->plan.hosts[host].package->version);
}

static bool request_start(struct session *session, const struct survey *host, const struct host_plan *plan)
{
    return REQUEST_IF(host_is_new(plan) || (plan->starts && !is_upgraded(host, plan)), session, "start",
                      plan->sets_address ? plan->address : "");
}

static void report_start(struct setup *s, size_t host)
{
    if (s->plan.hosts[host].starts)
        PROGRESS(s, host, "started fleetd");
}

/* A new host has its address before it joins. A member gets it after an upgrade. */
static bool request_new_outer(struct session *session, const struct survey *host,
                              const struct host_plan *plan)
{
    return REQUEST_IF(plan->outer != NULL && host_is_new(plan), session, "outer", plan->outer);
}

static bool request_member_outer(struct session *session, const struct survey *host,
                                 const struct host_plan *plan)
{
    return REQUEST_IF(plan->outer != NULL && !host_is_new(plan), session, "outer", plan->outer);
}

static bool request_admit(struct session *session, const struct survey *host, const struct host_plan *plan)
{
    return REQUEST_IF(plan->admits, session, "admit");
}

static bool request_rules(struct session *session, const char *firewall, const char *verb,
                          const struct strlist *rules)
{
    _cleanup_(freep) const char **words = xcalloc(rules->count + 4, sizeof *words);

    if (rules->count == 0)
        return false;
    words[0] = "firewall";
    words[1] = firewall;
    words[2] = verb;
    memcpy(words + 3, rules->items, rules->count * sizeof *words);
    session_request(session, words);
    return true;
}

static bool request_allow(struct session *session, const struct survey *host, const struct host_plan *plan)
{
    return request_rules(session, host->firewall, "add", &plan->add_rules);
}

static void report_allow(struct setup *s, size_t host)
{
    const size_t count = s->plan.hosts[host].add_rules.count;

    PROGRESS(s, host, "added %zu rule%s to %s", count, count == 1 ? "" : "s", s->hosts[host].firewall);
}

static bool request_revoke(struct session *session, const struct survey *host, const struct host_plan *plan)
{
    return request_rules(session, host->firewall, "remove", &plan->remove_rules);
}

static void report_revoke(struct setup *s, size_t host)
{
    PROGRESS(s, host, "removed the former members from %s", s->hosts[host].firewall);
}

static bool request_listeners(struct session *session, const struct survey *host,
                              const struct host_plan *plan)
{
    return REQUEST_IF(host_is_new(plan), session, "listeners");
}

static void report_listeners(struct setup *s, size_t host)
{
    if (*s->sessions.items[host].output != '\0')
        PROGRESS(s, host, "other programs listen on %s; setup closes none of these ports",
                 s->sessions.items[host].output);
}

/* A response proves that this run still has the host's lock. */
static bool request_id(struct session *session, const struct survey *host, const struct host_plan *plan)
{
    return REQUEST_IF(host_takes_part(plan), session, "id");
}

static bool prepare_hosts(struct setup *s)
{
    struct err err = {0};

    for (size_t i = 0; i < s->count; i++)
        if (s->plan.hosts[i].package != NULL && package_load(s->plan.hosts[i].package, &err) < 0) {
            print_error("%s", err.text);
            return false;
        }
    return on_all(s, request_packages, report_packages) && on_all(s, request_upload, NULL) &&
           on_all(s, request_install, report_install) && on_all(s, request_admit, NULL) &&
           on_all(s, request_allow, report_allow) && on_all(s, request_start, report_start) &&
           on_all(s, request_new_outer, NULL) && on_all(s, request_listeners, report_listeners);
}

/* ---- membership ---- */

static size_t index_of(const struct setup *s, const struct survey *contact)
{
    return (size_t)(contact - s->latest);
}

/* Returns the contact, or NULL. */
static const struct survey *refresh_and_remember(struct setup *s)
{
    const struct survey *contact = setup_refresh(s);

    return contact != NULL && setup_remember(s, contact) ? contact : NULL;
}

static bool create_cluster(struct setup *s)
{
    if (s->plan.hosts[0].part == PART_FOUNDER) {
        if (!setup_check_host(s, 0, NULL, 0, NULL) || !on_all(s, request_id, NULL) ||
            !setup_remember(s, NULL) || !SETUP_STEP(s, 0, "create") || refresh_and_remember(s) == NULL)
            return false;
        PROGRESS(s, 0, "created the cluster");
    }
    for (size_t i = 0; i < s->count; i++) {
        if (!s->plan.hosts[i].configures)
            continue;
        if (!SETUP_STEP(s, i, "configure", s->plan.service_network, s->plan.private_ports))
            return false;
        PROGRESS(s, i, "set %s", s->sessions.items[i].output);
    }
    return true;
}

static const char *leader_address(const struct survey *contact)
{
    JSON_FOREACH (member, json_object_get(contact->members, "members"))
        if (ctl_api_flag(member, "leader"))
            return ctl_api_text(member, "address");
    return "";
}

static bool join(struct setup *s, size_t host, const struct survey *contact)
{
    const size_t issuer = index_of(s, contact);

    if (!SETUP_STEP(s, issuer, "fleetctl", "join-token", "--uses=1", "--ttl=10min") ||
        !SETUP_STEP(s, host, "join", leader_address(contact), s->sessions.items[issuer].output))
        return false;
    PROGRESS(s, host, "joined");
    s->latest[host].has_data = true;
    return setup_remember(s, contact);
}

/* The contact may be another one than in the plan. */
static bool may_join(struct setup *s, size_t host, const struct survey *contact)
{
    const struct survey *witness = survey_missing_witness(s->latest, s->count, s->cluster.id);

    if (witness != NULL)
        print_error(SETUP_NO_WITNESS, contact->destination, witness->destination);
    return witness == NULL && setup_check_host(s, host, leader_address(contact), 0, NULL);
}

/* A machine is removed only when all new hosts are fit. */
static bool change_members(struct setup *s)
{
    const struct survey *contact = refresh_and_remember(s);
    bool ok = true;

    if (contact == NULL)
        return false;
    for (size_t i = 0; i < s->count; i++)
        if (s->plan.hosts[i].part == PART_JOINER)
            ok &= may_join(s, i, contact);
    for (size_t i = 0; i < s->plan.removals.count && ok; i++) {
        ok = SETUP_STEP(s, index_of(s, contact), "fleetctl", "remove-machine", "--",
                        s->plan.removals.items[i]);
        if (ok)
            print_line("Removed the machine %s: correct any DNS record that has its address",
                       ctl_api_text(members_find(contact->members, s->plan.removals.items[i]), "hostname"));
    }
    for (size_t i = 0; i < s->count && ok; i++)
        if (s->plan.hosts[i].part == PART_JOINER)
            ok = join(s, i, contact);
    if (ok && s->cluster.untrusted.count > 0) /* The new hosts are among them. */
        ok = refresh_and_remember(s) != NULL;
    return ok && on_all(s, request_revoke, report_revoke);
}

/* ---- upgrades ---- */

static void finish_upgrade(struct setup *s, size_t host)
{
    const char *version = TAKE_PTR(s->plan.hosts[host].package)->version;

    PROGRESS(s, host, "runs fleet %s", version);
}

static bool upgrade(struct setup *s, size_t host, bool has_leader)
{
    PROGRESS(s, host, "installing fleet %s", s->plan.hosts[host].package->version);
    if (!SETUP_STEP(s, host, "upgrade", has_leader ? "now" : "later"))
        return false;
    if (has_leader)
        finish_upgrade(s, host);
    return true;
}

static bool request_confirm(struct session *session, const struct survey *host, const struct host_plan *plan)
{
    return REQUEST_IF(plan->starts && is_upgraded(host, plan), session, "confirm");
}

/* These hosts come first, because the cluster may need their votes. Without a leader, all of them start
 * before one must be ready. */
static bool upgrade_stopped(struct setup *s)
{
    const bool has_leader = survey_contact(s->hosts, s->count, s->cluster.id) != NULL;

    for (size_t i = 0; i < s->count; i++)
        if (s->plan.hosts[i].starts && is_upgraded(&s->hosts[i], &s->plan.hosts[i]) &&
            !upgrade(s, i, has_leader))
            return false;
    return on_all(s, request_confirm, finish_upgrade);
}

static int urgency(const struct survey *host)
{
    return host->is_unfinished ? 2 : !streq(ctl_api_text(host->status, "role"), "leader");
}

/* Returns s->count if no host is left. */
static size_t next_to_upgrade(const struct setup *s)
{
    size_t next = s->count;

    for (size_t i = 0; i < s->count; i++)
        if (is_upgraded(&s->hosts[i], &s->plan.hosts[i]) &&
            (next == s->count || urgency(&s->latest[i]) > urgency(&s->latest[next])))
            next = i;
    return next;
}

static bool upgrade_running(struct setup *s)
{
    uint64_t end_ms = now_ms() + SETUP_SETTLE_MS;

    while (next_to_upgrade(s) < s->count) {
        const struct survey *contact = setup_refresh(s);
        const size_t host = next_to_upgrade(s);

        if (contact == NULL || !on_all(s, request_id, NULL))
            return false;
        if (setup_refuses_restart(contact->members, s->hosts[host].id)) {
            if (now_ms() < end_ms && pause_ms(SETUP_POLL_MS) >= 0)
                continue;
            print_error("A restart of %s would cost the majority: see fleetctl list-members",
                        s->hosts[host].hostname);
            return false;
        }
        if (members_need(contact->members, s->hosts[host].id))
            print_warning("with fewer than three voters, the cluster has no leader while %s restarts",
                          s->hosts[host].hostname);
        if (!upgrade(s, host, true))
            return false;
        end_ms = now_ms() + SETUP_SETTLE_MS;
    }
    return true;
}

static bool back_up(struct setup *s)
{
    const struct survey *contact = survey_contact(s->hosts, s->count, s->cluster.id);
    size_t host;

    if (next_to_upgrade(s) == s->count)
        return true;
    if (contact == NULL) {
        print_warning("the cluster has no leader, so no backup precedes the upgrade");
        return true;
    }
    host = (size_t)(contact - s->hosts);
    if (!SETUP_STEP(s, host, "backup"))
        return false;
    PROGRESS(s, host, "saved the cluster's data in %s", s->sessions.items[host].output);
    return true;
}

bool setup_change(struct setup *s)
{
    return prepare_hosts(s) && back_up(s) && upgrade_stopped(s) && create_cluster(s) && change_members(s) &&
           upgrade_running(s) && on_all(s, request_member_outer, NULL);
}
