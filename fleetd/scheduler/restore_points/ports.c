/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/restore_points/ports.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/copies.h"
#include "fleetd/scheduler/move/attempt.h"
#include "fleetd/scheduler/state.h"
#include "raftstore/registry/applications.h"
#include "units/privacy.h"

struct port_look {
    char machine_id[MACHINE_ID_SIZE];
    uint64_t request; /* 0: none is open. */
    uint64_t asked_ms;
    bool has_reply;
};

static bool shares_host_network(const struct registry_unit *unit)
{
    const struct quadlet *quadlet = unit->requirements->quadlet;

    return str_has_suffix(unit->name, ".service") && !unit->requirements->job.ends &&
           (quadlet == NULL || strlist_has(&quadlet->networks, "host"));
}

/* The registry has judged the announced ports (leaks.c). */
static void ask(struct scheduler *scheduler, const struct registry_unit *unit,
                const struct scheduler_report *report, struct port_look *look, struct effects *out)
{
    const struct service_rules *service = &unit->requirements->service;
    struct effect *effect = effects_add(out, EFFECT_ASK_PORTS);

    look->request = effect->request = ++scheduler->request_count;
    look->asked_ms = scheduler->now_ms;
    memcpy(effect->machine_id, look->machine_id, sizeof effect->machine_id);
    strlist_add(&effect->names, unit->name);
    for (size_t i = 0; i < service->port_count; i++) {
        const unsigned port = service->ports[i].port, offset = service->ports[i].udp ? OPEN_PORT_UDP : 0;

        strlist_take(&effect->names,
                     xasprintf("%u", offset + (reported_port(&report->details->ports, port) ?: port)));
        strlist_take(&effect->names,
                     xasprintf("%u", offset + (reported_port(&report->details->surge_ports, port) ?: port)));
    }
}

/* Different files can name one network, so only the machine's names tell who shares it. */
static void find_neighbour(const struct registry *registry, const struct registry_unit *unit,
                           const struct host *host, const char *networks, struct err *leak)
{
    const uint64_t set = registry_application_member(registry, unit->name)->set;
    _cleanup_(strlist_done) struct strlist own = {0};

    strlist_add_split(&own, networks, ' ');
    for (const struct host_report *other = host->reports; other != NULL; other = other->hh.next) {
        _cleanup_(strlist_done) struct strlist names = {0};
        const struct registry_unit *member;

        if (other->report.details->networks[0] == '\0' || !copy_may_run(&other->report))
            continue;
        member = registry_application_member(registry, other->unit);
        if (member == NULL || member->set == set)
            continue;
        strlist_add_split(&names, other->report.details->networks, ' ');
        for (size_t i = 0; i < names.count; i++)
            if (strlist_has(&own, names.items[i])) {
                (void)err_set(leak, -EBUSY, "%s shares the network %s with %s of another application",
                              unit->name, names.items[i], other->unit);
                return;
            }
    }
}

/* Returns whether the copy has had a reply. A dynamic port is known from the report of a ready copy on. */
static bool look_at(struct scheduler *scheduler, const struct registry_unit *unit, const struct host *host,
                    struct port_looks *looks, bool repeats, struct effects *out)
{
    const struct scheduler_report *report = host_report(host, unit->name);
    _cleanup_(freep) char *key = xasprintf("%s %s", unit->name, host->id);
    struct port_look *look;

    if (host->health.open_ports > 0 && service_is_offered(&unit->requirements->service) &&
        looks->leak.text[0] == '\0')
        (void)err_set(&looks->leak, -EBUSY, "%s has not closed the private ports of its units",
                      scheduler_hostname(scheduler, host->id));
    if (report != NULL && report->details->leak[0] != '\0' && looks->leak.text[0] == '\0')
        (void)err_set(&looks->leak, -EBUSY, "%s %s", unit->name, report->details->leak);
    if (report != NULL && report->details->networks[0] != '\0' && looks->leak.text[0] == '\0')
        find_neighbour(scheduler->registry, unit, host, report->details->networks, &looks->leak);
    if (report == NULL || !shares_host_network(unit) || !copy_is_ready(report, unit) ||
        !attempt_can_ask(scheduler, host->id))
        return true;
    look = NAME_MAP_ENSURE(&looks->copies, key, struct port_look);
    memcpy(look->machine_id, host->id, sizeof look->machine_id);
    if (look->request == 0 && (repeats || !look->has_reply) &&
        (look->asked_ms == 0 || scheduler->now_ms >= look->asked_ms + ATTEMPT_POLL_MS))
        ask(scheduler, unit, report, look, out);
    return look->has_reply;
}

bool ports_look(struct scheduler *scheduler, const struct registry_point *point, struct port_looks *looks,
                bool repeats, struct effects *out)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    bool is_complete = true;

    point_add_instances(scheduler->registry, point->set, &names);
    for (size_t i = 0; i < names.count; i++) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, names.items[i]);
        _cleanup_(host_list_done) struct host_list hosts = scheduler_hosts_of(scheduler, unit->name);

        HOST_FOREACH (host, &hosts)
            if (!look_at(scheduler, unit, host, looks, repeats, out))
                is_complete = false;
    }
    return is_complete;
}

bool ports_take_reply(const struct scheduler *scheduler, struct port_looks *looks, uint64_t request, int port)
{
    NAME_MAP_FOREACH (struct port_look, look, &looks->copies) {
        const char *key = name_map_name(look);

        if (look->request != request)
            continue;
        look->request = 0;
        look->has_reply = look->has_reply || port >= 0;
        if (port > 0 && looks->leak.text[0] == '\0')
            (void)err_set(&looks->leak, -EBUSY,
                          "%.*s listens on port %u%s of %s, which Announce= does not name",
                          (int)strcspn(key, " "), key, (unsigned)port % OPEN_PORT_UDP,
                          (unsigned)port >= OPEN_PORT_UDP ? "/udp" : "",
                          scheduler_hostname(scheduler, look->machine_id));
        return true;
    }
    return false;
}

void ports_done(struct port_looks *looks)
{
    name_map_done(&looks->copies, NULL);
}
