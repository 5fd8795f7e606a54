/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/events/lease_stops.h"

#include <sys/param.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/scheduler/events/notes.h"
#include "fleetd/scheduler/state.h"
#include "raftstore/registry/feature_level.h"

/* Sets found[i] for each stop that has an event in the list that begins with 'event'. */
static void find_events(const struct registry_event *event, const char *machine_id,
                        Fleet__LeaseStop *const *stops, size_t count, bool *found)
{
    for (; event != NULL; event = event->next) {
        if (event->kind != EVENT_LEASE_STOPPED || !streq(event->machine_id, machine_id))
            continue;
        for (size_t i = 0; i < count; i++)
            if (stops[i]->began_wall_ms == event->began_wall_ms && streq(stops[i]->unit, event->unit))
                found[i] = true;
    }
}

static bool is_repeated(Fleet__LeaseStop *const *stops, size_t index)
{
    for (size_t i = 0; i < index; i++)
        if (stops[i]->began_wall_ms == stops[index]->began_wall_ms &&
            streq(stops[i]->unit, stops[index]->unit))
            return true;
    return false;
}

/* The unit may have been destroyed while its host was away. */
static bool is_valid(const struct scheduler *scheduler, const Fleet__LeaseStop *stop)
{
    return stop->began_wall_ms != 0 && stop->began_wall_ms <= LEASE_STOP_MS_MAX &&
           stop->duration_ms <= LEASE_STOP_MS_MAX && registry_unit(scheduler->registry, stop->unit) != NULL;
}

static void queue_event(struct scheduler *scheduler, const char *machine_id, const Fleet__LeaseStop *stop)
{
    _cleanup_(freep) char *began = wall_format(stop->began_wall_ms),
                          *duration = duration_format(MAX((stop->duration_ms + 999) / 1000, 1) * 1000),
                          *reason = NULL;
    const char *cause = stop->keeper_failed ? "fleet-lease.service has failed on its host"
                                            : "its host reached no leader, and its lease ended";

    if (stop->has_resumed)
        reason = xasprintf("stopped for %s, from %s: %s", duration, began, cause);
    else
        reason =
            xasprintf("stopped at %s: %s; %s later, it was no longer to run there", began, cause, duration);
    scheduler_note_event(scheduler, &(struct registry_event){.kind = EVENT_LEASE_STOPPED,
                                                             .unit = stop->unit,
                                                             .machine_id = (char *)machine_id,
                                                             .reason = reason,
                                                             .began_wall_ms = stop->began_wall_ms,
                                                             .duration_ms = stop->duration_ms});
}

size_t scheduler_note_lease_stops(struct scheduler *scheduler, const char *machine_id,
                                  const Fleet__LeaseStops *message,
                                  Fleet__LeaseStop *ret_noted[LEASE_STOPS_PER_MESSAGE_MAX])
{
    const size_t count = MIN(message->n_stops, LEASE_STOPS_PER_MESSAGE_MAX);
    bool is_recorded[LEASE_STOPS_PER_MESSAGE_MAX] = {0}, is_queued[LEASE_STOPS_PER_MESSAGE_MAX] = {0};
    size_t noted = 0;

    if (!scheduler->leads || registry_level(scheduler->registry) < FEATURE_LEVEL_LEASE_STOPS)
        return 0;
    find_events(registry_events(scheduler->registry), machine_id, message->stops, count, is_recorded);
    find_events(scheduler_queued_events(scheduler), machine_id, message->stops, count, is_queued);
    for (size_t i = 0; i < count; i++) {
        Fleet__LeaseStop *stop = message->stops[i];
        const bool lacks_event = !is_recorded[i] && is_valid(scheduler, stop);

        if (lacks_event && (is_queued[i] || is_repeated(message->stops, i)))
            continue;
        if (lacks_event && scheduler_admit_events(scheduler, stop->unit, machine_id, 1, false))
            queue_event(scheduler, machine_id, stop);
        else /* An event that is not admitted is counted as omitted. */
            ret_noted[noted++] = stop;
    }
    return noted;
}
