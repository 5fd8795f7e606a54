/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/discovery/pings.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/discovery/index.h"
#include "fleetd/scheduler/discovery/services.h"
#include "fleetd/scheduler/liveness/failure_detector.h"
#include "raftstore/registry/feature_level.h"

#define ROUND_MS 250u

/* These bound the leader's work, whatever the cluster's size. */
#define MACHINES_PER_MS 2u   /* With more machines, a round takes longer. */
#define SLICE_MACHINES  500u /* In one turn of the loop. */
#define UNITS_PER_MS    20u  /* With more units, the set of pinged machines is rebuilt less often. */

/* Counted from a machine's last message. */
#define PING_ROUND         2u
#define UNRESPONSIVE_ROUND 6u

/* A Raft server learns of a new leader at once. If it does not connect, its loss has likely caused the
 * election. */
#define SERVER_ROUND 2u

static bool has_alternative(const struct service_unit *unit)
{
    for (size_t i = 0; i < unit->announce_count; i++)
        if (unit->announces[i].service->announcers->next != NULL)
            return true;
    return false;
}

static bool may_have_any(const struct host *host, const struct strlist *units)
{
    for (size_t i = 0; i < units->count; i++)
        if (host_is_unknown(host) || host_may_have(host, units->items[i]))
            return true;
    return false;
}

static void set_unresponsive(struct scheduler *scheduler, struct host *host, bool is_unresponsive)
{
    if (host->is_unresponsive != is_unresponsive)
        scheduler_mark_services_on(scheduler, host->id);
    host->is_unresponsive = is_unresponsive;
}

/* Only machines whose clients have somewhere else to go are worth the messages. */
static void find_pinged(struct scheduler *scheduler)
{
    struct services *services = scheduler->services;
    _cleanup_(strlist_done) struct strlist globals = {0};

    name_set_done(&services->pinged);
    NAME_MAP_FOREACH (const struct service_unit, indexed, &services->units) {
        const struct registry_unit *unit =
            indexed->announce_count > 0 ? registry_unit(scheduler->registry, indexed->name) : NULL;

        if (unit == NULL || unit->desired == UNIT_STATE_INACTIVE)
            continue;
        if (unit->requirements->global)
            strlist_add(&globals, unit->name);
        for (const struct registry_copy *copy = registry_first_copy(unit);
             copy != NULL && has_alternative(indexed); copy = registry_next_copy(copy))
            name_set_add(&services->pinged, copy->machine_id);
    }
    for (struct host *host = scheduler->hosts; host != NULL; host = host->hh.next) {
        if (may_have_any(host, &globals))
            name_set_add(&services->pinged, host->id);
        if (name_set_has(&services->pinged, host->id))
            continue;
        host->missed_pings = 0;
        set_unresponsive(scheduler, host, false);
    }
    services->is_pinged_outdated = false;
}

static bool is_among(uint64_t id, const uint64_t *ids, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (ids[i] == id)
            return true;
    return false;
}

/* Returns whether the machine is to get a ping. */
static bool review(struct scheduler *scheduler, struct host *host, const struct registry_machine *machine,
                   bool is_server)
{
    const bool takes_pings = host->session_id != 0 && machine->level >= FEATURE_LEVEL_PINGS;
    uint64_t limit = UNRESPONSIVE_ROUND;

    if (!host->called && is_server && !machine->daemon_stopped)
        limit = SERVER_ROUND;
    else if (!takes_pings) /* Its fleetd may be restarting, so the probes get their chance first. */
        limit += scheduler->ttl_ms / 2 / ROUND_MS;
    if (++host->missed_pings == 1 || scheduler_answers_probes(scheduler, host))
        set_unresponsive(scheduler, host, false);
    else if (host->missed_pings >= limit)
        set_unresponsive(scheduler, host, true);
    return takes_pings && host->missed_pings == PING_ROUND;
}

uint64_t scheduler_pings_due_ms(const struct scheduler *scheduler)
{
    const struct services *services = scheduler->services;

    if (!scheduler->leads || scheduler_is_loading(scheduler) ||
        (!services->is_pinged_outdated && name_set_count(&services->pinged) == 0))
        return UINT64_MAX;
    return services->pings_due_ms;
}

void scheduler_ping_round(struct scheduler *scheduler, const uint64_t *servers, size_t server_count,
                          uint64_t now_ms, struct strlist *ret)
{
    struct services *services = scheduler->services;
    const struct name_entry *entry = services->next_pinged;
    const bool is_first = entry == NULL;
    size_t count = 0;

    if (is_first && services->is_pinged_outdated && now_ms >= services->pinged_kept_until_ms) {
        find_pinged(scheduler);
        services->pinged_kept_until_ms = now_ms + name_map_count(&services->units) / UNITS_PER_MS;
    }
    if (is_first)
        entry = services->pinged.first;
    for (; entry != NULL && count < SLICE_MACHINES; entry = entry->hh.next, count++) {
        struct host *host = host_find(scheduler->hosts, entry->name);
        const struct registry_machine *machine = registry_machine(scheduler->registry, entry->name);

        if (host != NULL && machine != NULL &&
            review(scheduler, host, machine, is_among(machine->server_id, servers, server_count)))
            strlist_add(ret, host->id);
    }
    services->next_pinged = entry;
    services->pings_due_ms = now_ms + (is_first ? ROUND_MS : count / MACHINES_PER_MS);
}
