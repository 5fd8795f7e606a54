/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/restore_points/looks.h"

#include "base/cleanup.h"
#include "base/network.h"
#include "base/utf8.h"
#include "fleetd/scheduler/copies.h"
#include "fleetd/scheduler/move/attempt.h"
#include "fleetd/scheduler/state.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/contents.h"
#include "units/name.h"
#include "units/quadlet/flags.h"
#include "units/restart.h"

#define SILENCE_MAX_MS 30000u
#define ERROR_MAX      400u

struct look {
    uint64_t request; /* 0: none is open. */
    uint64_t asked_ms;
    uint64_t silent_ms; /* Since when it waits for a reply; 0: it does not. */
    uint64_t seen_ms;   /* The time of the last query with a reply; 0: none has had one. */
    struct err error;   /* Of the last query. */
    /* As they were at the query, because a copy may have ended before the reply. */
    struct name_set judged;    /* The units whose listeners count. */
    struct name_set announced; /* Their ports, by port_key(). */
};

/* Keeps the first finding. */
#define NOTE(finding, ...) \
    ((finding)->text[0] == '\0' ? (void)err_set(finding, -EBUSY, __VA_ARGS__) : (void)0)

static char *port_key(const char *unit, unsigned port, bool udp)
{
    return xasprintf("%s %u%s", unit, port, udp ? "/udp" : "");
}

static bool publishes_any(const struct registry *registry, const struct registry_point *point)
{
    _cleanup_(strlist_done) struct strlist services = {0};

    point_add_published(registry, point, &services);
    return services.count > 0;
}

/* The visitors of an application without Publish= come by another way. No Needs= can name a unit that
 * announces nothing, so each way into it counts, also one from its own host. */
static bool has_unknown_clients(bool is_published, const struct registry_unit *unit)
{
    return !is_published && !registry_wanted_requirements(unit)->service.announces;
}

/* ---- queries ---- */

static bool shares_host_network(const struct registry_unit *unit)
{
    const struct quadlet *quadlet = unit->requirements->quadlet;

    return str_has_suffix(unit->name, ".service") && !unit->requirements->job.ends &&
           (quadlet == NULL || strlist_has(&quadlet->networks, "host"));
}

/* The registry has judged the announced ports (leaks.c). A dynamic one is known once the copy is ready. */
static void note_announced(struct look *look, const struct registry_unit *unit,
                           const struct scheduler_report *report)
{
    const struct service_rules *service = &unit->requirements->service;

    if (report == NULL || !shares_host_network(unit) || (service->dynamic && !copy_is_ready(report, unit)))
        return;
    name_set_add(&look->judged, unit->name);
    for (size_t i = 0; i < service->port_count; i++) {
        const unsigned port = service->ports[i].port;
        const bool udp = service->ports[i].udp;
        _cleanup_(freep) char *own = port_key(unit->name,
                                              reported_port(&report->details->ports, port) ?: port, udp),
                              *surge =
                                  port_key(unit->name,
                                           reported_port(&report->details->surge_ports, port) ?: port, udp);

        name_set_add(&look->announced, own);
        name_set_add(&look->announced, surge);
    }
}

static void look_done(void *value)
{
    struct look *look = value;

    name_set_done(&look->judged);
    name_set_done(&look->announced);
}

static void ask(struct scheduler *scheduler, const struct host *host, const struct strlist *units,
                struct look *look, struct effects *out)
{
    struct effect *effect = effects_add(out, EFFECT_ASK_CONTACTS);

    look->request = effect->request = ++scheduler->request_count;
    look->asked_ms = later_ms(scheduler->now_ms, 1);
    memcpy(effect->machine_id, host->id, sizeof effect->machine_id);
    strlist_copy(&effect->names, units);
    look_done(look);
    for (size_t i = 0; i < units->count; i++)
        note_announced(look, registry_unit(scheduler->registry, units->items[i]),
                       host_report(host, units->items[i]));
}

static bool has_reply(const struct looks *looks, const struct look *look)
{
    return look->seen_ms != 0 && look->seen_ms >= looks->wanted_ms;
}

static bool is_due(const struct scheduler *scheduler, const struct looks *looks, const struct look *look)
{
    if (look->request != 0)
        return false;
    return look->asked_ms == 0 || look->asked_ms < looks->wanted_ms ||
           scheduler->now_ms >= look->asked_ms + ATTEMPT_POLL_MS;
}

/* Whether a machine without a session is not expected soon. The next steps wait for it, or give it up. */
static bool is_away(const struct registry_point *point, const struct host *host)
{
    if (host->state > MACHINE_SUSPECTED)
        return true;
    return !point_precedes_trial(point) && !host_is_unknown(host);
}

/* Returns whether the machine needs no waiting for. */
static bool review_machine(struct scheduler *scheduler, const struct registry_point *point,
                           struct looks *looks, const struct host *host, const struct strlist *units,
                           struct effects *out)
{
    struct look *look = NAME_MAP_ENSURE(&looks->machines, host->id, struct look);
    const bool can_ask = attempt_can_ask(scheduler, host->id);

    if (point_precedes_trial(point) && has_reply(looks, look))
        return true;
    if (!can_ask && is_away(point, host)) {
        look->silent_ms = 0;
        return true;
    }
    if (is_due(scheduler, looks, look))
        look->silent_ms = look->silent_ms ?: later_ms(scheduler->now_ms, 1);
    if (is_due(scheduler, looks, look) && can_ask)
        ask(scheduler, host, units, look, out);
    if (look->silent_ms != 0 && scheduler->now_ms >= look->silent_ms + SILENCE_MAX_MS)
        NOTE(&looks->leak, "%s has not listed the connections of its units: %s",
             scheduler_hostname(scheduler, host->id), can_ask ? look->error.text : "it does not respond");
    return has_reply(looks, look);
}

static void read_report(const struct scheduler *scheduler, struct looks *looks,
                        const struct registry_unit *unit, const struct host *host)
{
    const struct scheduler_report *report = host_report(host, unit->name);

    if (host->health.open_ports > 0 && service_is_offered(&unit->requirements->service))
        NOTE(&looks->leak, "%s has not closed the private ports of its units",
             scheduler_hostname(scheduler, host->id));
    if (report != NULL && report->details->leak[0] != '\0')
        NOTE(&looks->leak, "%s %s", unit->name, report->details->leak);
}

static void free_units(void *value)
{
    strlist_done(value);
}

bool looks_review(struct scheduler *scheduler, const struct registry_point *point, struct looks *looks,
                  struct effects *out)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    struct name_map running = {0}; /* struct strlist, by machine. */
    const bool is_published = publishes_any(scheduler->registry, point);
    bool is_complete = true;

    point_add_instances(scheduler->registry, point->set, &names);
    for (size_t i = 0; i < names.count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, names.items[i]);
        _cleanup_(host_list_done) struct host_list hosts = scheduler_hosts_of(scheduler, unit->name);

        if (str_has_suffix(unit->name, ".socket") && hosts.count > 0 &&
            has_unknown_clients(is_published, unit))
            NOTE(&looks->leak, "%s listens for clients that fleet does not know", unit->name);
        HOST_FOREACH (host, &hosts) {
            if (!point_is_returning(point))
                read_report(scheduler, looks, unit, host);
            if (host_is_unknown(host) || copy_may_run(host_report(host, unit->name)))
                strlist_add(NAME_MAP_ENSURE(&running, host->id, struct strlist), unit->name);
        }
    }
    NAME_MAP_FOREACH (const struct strlist, units, &running)
        if (!review_machine(scheduler, point, looks, host_find(scheduler->hosts, name_map_name(units)), units,
                            out))
            is_complete = false;
    name_map_done(&running, free_units);
    return is_complete || looks->leak.text[0] != '\0';
}

/* ---- replies ---- */

/* What one reply is judged with. */
struct judgement {
    const struct registry *registry;
    const struct registry_point *point;
    struct looks *looks;
    const struct look *look;
    const struct host *host; /* NULL: the leader has forgotten it. */
    const char *hostname;
    bool is_published; /* The application is. */
    struct network services;
    struct name_set machines;  /* Their addresses. Empty until the first peer needs them. */
    struct name_set connected; /* The units whose first outside peer is judged. */
};

static bool is_member(const struct judgement *j, const char *name)
{
    const struct registry_unit *member =
        unit_name_check_stored(name, NULL) == 0 ? registry_application_member(j->registry, name) : NULL;

    return member != NULL && member->set == j->point->set;
}

static void add_addresses(const struct registry_machine *machine, struct name_set *to)
{
    _cleanup_(strlist_done) struct strlist others = {0};
    _cleanup_(freep) char *own = network_address_normalize(machine->public_ip);

    name_set_add(to, own);
    strlist_add_split(&others, machine->other_ips, ' ');
    for (size_t i = 0; i < others.count; i++)
        name_set_add(to, others.items[i]);
}

static bool is_in_cluster(struct judgement *j, const char *address)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(j->registry, &count);

    if (network_has(&j->services, address))
        return true;
    if (name_set_count(&j->machines) == 0)
        for (size_t i = 0; i < count; i++)
            add_addresses(machines[i], &j->machines);
    return name_set_has(&j->machines, address);
}

static const struct point_unit *entry_of(const struct judgement *j, const char *name)
{
    return name_map_get(&j->point->units, registry_application_member(j->registry, name)->name);
}

/* A unit that the release removes does not run in the trial. */
static bool is_in_trial(const struct judgement *j, const char *name)
{
    return is_member(j, name) && (entry_of(j, name) == NULL || !entry_of(j, name)->is_removed);
}

static bool keeps_configuration(const struct judgement *j, const struct registry_unit *unit)
{
    const struct registry_content *earlier = point_earlier_content(j->registry, j->point, unit);
    _cleanup_(unit_file_freep) struct unit_file *before = NULL, *after = NULL;

    if (earlier == NULL)
        return false;
    before = registry_content_parse(earlier);
    after = registry_content_parse(registry_wanted_content(unit));
    return unit_only_pulls(before, after);
}

/* A tunnel is connected all the time, and its user configures it. So a service has none if it had none before
 * the stop, was healthy then, and has kept its configuration. */
static bool may_be_tunnel(const struct judgement *j, const char *name)
{
    const struct registry_unit *member = registry_application_member(j->registry, name);
    const struct point_unit *entry = entry_of(j, name);

    if (member->requirements->job.ends)
        return false;
    if (point_precedes_trial(j->point) || entry == NULL || !entry->was_healthy)
        return true;
    return entry->is_changed && !keeps_configuration(j, member);
}

static void judge_listener(const struct judgement *j, const struct contact *contact)
{
    _cleanup_(freep) char *key = port_key(contact->unit, contact->port, contact->udp);

    if (name_set_has(&j->look->judged, contact->unit) && !name_set_has(&j->look->announced, key))
        NOTE(&j->looks->leak, "%s listens on port %u%s of %s, which Announce= does not name", contact->unit,
             contact->port, contact->udp ? "/udp" : "", j->hostname);
}

static void judge_local_listener(const struct judgement *j, const struct contact *contact)
{
    _cleanup_(freep) char *place = contact->port != 0 ? xasprintf("port %u of localhost", contact->port)
                                                      : utf8_plain(contact->other, ERROR_MAX);

    if (!name_set_has(&j->look->judged, contact->unit) ||
        !has_unknown_clients(j->is_published, registry_application_member(j->registry, contact->unit)))
        return;
    if (place[0] == '\0')
        NOTE(&j->looks->leak, "the kernel of %s does not show the Unix sockets of %s", j->hostname,
             contact->unit);
    else
        NOTE(&j->looks->leak, "%s listens on %s on %s, for clients that fleet does not know", contact->unit,
             place, j->hostname);
}

/* A service that has crashed has no process either. */
static void judge_loose_container(const struct judgement *j, const struct contact *contact)
{
    const struct registry_unit *member = registry_application_member(j->registry, contact->unit);
    const struct registry_unit *unit = registry_unit(j->registry, contact->unit);

    if (unit == NULL || j->host == NULL || !copy_is_ready(host_report(j->host, unit->name), unit))
        return;
    if (member->requirements->quadlet == NULL && name_set_has(&j->look->judged, contact->unit) &&
        has_unknown_clients(j->is_published, member))
        NOTE(&j->looks->leak, "%s may have started a container on %s whose ports fleet does not know",
             contact->unit, j->hostname);
}

/* The host has left out its own name servers. */
static bool is_name_server(const struct judgement *j, const struct contact *contact)
{
    const struct registry_unit *member = registry_application_member(j->registry, contact->unit);
    const struct quadlet *quadlet = member->requirements->quadlet;
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(strlist_done) struct strlist servers = {0};

    if (contact->port != CONTACTS_DNS_PORT || quadlet == NULL)
        return false;
    file = registry_content_parse(member->content);
    quadlet_own_name_servers(file, quadlet_section(quadlet->kind), &servers);
    return strlist_has(&servers, contact->other);
}

static void judge_peer(struct judgement *j, const struct contact *contact)
{
    const char *protocol = contact->udp ? "/udp" : "";

    if (network_address_scope(contact->other) != ADDRESS_HOST || is_in_cluster(j, contact->other))
        return;
    if (is_name_server(j, contact) || !name_set_add(&j->connected, contact->unit))
        return;
    if (may_be_tunnel(j, contact->unit))
        NOTE(&j->looks->leak,
             "%s is connected to port %u%s of %s, outside the cluster, which may be a tunnel", contact->unit,
             contact->port, protocol, contact->other);
    else if (!point_precedes_trial(j->point))
        NOTE(&j->looks->doubt, "%s has connected to port %u%s of %s", contact->unit, contact->port, protocol,
             contact->other);
}

static void judge_neighbour(const struct judgement *j, const struct contact *contact)
{
    const bool is_stored = unit_name_check_stored(contact->other, NULL) == 0 &&
                           registry_unit(j->registry, contact->other) != NULL;

    if (is_member(j, contact->other))
        return;
    if (is_stored)
        NOTE(&j->looks->leak, "%s shares a network on %s with %s of another application", contact->unit,
             j->hostname, contact->other);
    else
        NOTE(&j->looks->leak, "%s shares a network on %s with a container that fleet has not started",
             contact->unit, j->hostname);
}

static void judge(struct judgement *j, const struct contact *contacts, size_t count)
{
    _cleanup_(freep) char *services = registry_setting_text(j->registry, SETTING_SERVICE_NETWORK);

    (void)network_parse(services, &j->services, NULL);
    j->is_published = publishes_any(j->registry, j->point);
    for (const struct contact *contact = contacts; contact < contacts + count; contact++) {
        if (!is_in_trial(j, contact->unit))
            continue;
        if (contact->kind == CONTACT_LISTENER)
            judge_listener(j, contact);
        else if (contact->kind == CONTACT_PEER)
            judge_peer(j, contact);
        else if (contact->kind == CONTACT_NEIGHBOUR)
            judge_neighbour(j, contact);
        else if (contact->kind == CONTACT_LOCAL_LISTENER)
            judge_local_listener(j, contact);
        else if (contact->kind == CONTACT_LOOSE_CONTAINER)
            judge_loose_container(j, contact);
        else
            NOTE(&j->looks->leak, "the kernel of %s does not show the connections of %s", j->hostname,
                 contact->unit);
    }
    name_set_done(&j->machines);
    name_set_done(&j->connected);
}

bool looks_take_reply(const struct scheduler *scheduler, const struct registry_point *point,
                      struct looks *looks, uint64_t request, const char *error,
                      const struct contact *contacts, size_t count)
{
    NAME_MAP_FOREACH (struct look, look, &looks->machines) {
        if (look->request != request)
            continue;
        look->request = 0;
        if (error != NULL) {
            _cleanup_(freep) char *plain = utf8_plain(error, ERROR_MAX);

            (void)err_set(&look->error, -EIO, "%s", plain);
            return true;
        }
        look->seen_ms = look->asked_ms;
        look->silent_ms = 0;
        if (count > 0)
            judge(&(struct judgement){.registry = scheduler->registry,
                                      .point = point,
                                      .looks = looks,
                                      .look = look,
                                      .host = host_find(scheduler->hosts, name_map_name(look)),
                                      .hostname = scheduler_hostname(scheduler, name_map_name(look))},
                  contacts, count);
        return true;
    }
    return false;
}

void looks_done(struct looks *looks)
{
    name_map_done(&looks->machines, look_done);
}
