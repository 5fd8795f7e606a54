/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/lease_stops.h"

#include <sys/param.h>

#include "base/times.h"
#include "fleetd/agent/lease/stops.h"
#include "fleetd/worker/state.h"
#include "protocol/lease_stops.h"

/* The pause doubles, because an older cluster never notes a stop. */
#define PAUSE_FIRST_MS 2000u
#define PAUSE_MAX_MS   60000u

static void send_oldest(struct worker *worker, const struct lease_stops *stops)
{
    Fleet__LeaseStop items[LEASE_STOPS_PER_MESSAGE_MAX], *list[LEASE_STOPS_PER_MESSAGE_MAX];
    Fleet__LeaseStops message = FLEET__LEASE_STOPS__INIT;

    message.stops = list;
    for (size_t i = 0; i < stops->count && message.n_stops < LEASE_STOPS_PER_MESSAGE_MAX; i++) {
        const struct lease_stop *stop = &stops->items[i];
        Fleet__LeaseStop *item = &items[message.n_stops];

        if (stop->state == LEASE_STOP_LASTING)
            continue;
        fleet__lease_stop__init(item);
        item->unit = stop->unit;
        item->began_wall_ms = stop->began_wall_ms;
        item->duration_ms = stop->duration_ms;
        item->has_resumed = stop->state == LEASE_STOP_RESUMED;
        item->keeper_failed = stop->keeper_failed;
        list[message.n_stops++] = item;
    }
    if (message.n_stops > 0)
        uplink_send(worker->uplink, SESSION_UP(LEASE_STOPS, .lease_stops = &message));
}

void lease_stops_send(struct worker *worker)
{
    struct stop_sender *sender = &worker->stop_sender;
    const struct lease_stops *stops;

    if (worker->agent == NULL || worker->uplink == NULL || !uplink_is_open(worker->uplink)) {
        *sender = (struct stop_sender){0};
        return;
    }
    stops = agent_lease_stops(worker->agent);
    if (stops->count == 0)
        return;
    /* Many units start again one after the other, and need not have a message each. */
    if (sender->ended_count != stops->ended_count && sender->pause_ms > PAUSE_FIRST_MS)
        *sender = (struct stop_sender){0};
    if (now_ms() < sender->due_ms)
        return;
    sender->pause_ms = MIN(MAX(2 * sender->pause_ms, PAUSE_FIRST_MS), PAUSE_MAX_MS);
    sender->due_ms = now_ms() + sender->pause_ms;
    sender->ended_count = stops->ended_count;
    send_oldest(worker, stops);
}

void lease_stops_noted(struct worker *worker, const Fleet__LeaseStops *message)
{
    struct lease_stops *stops = agent_lease_stops(worker->agent);

    for (size_t i = 0; i < message->n_stops && i < LEASE_STOPS_PER_MESSAGE_MAX; i++)
        lease_stops_forget(stops, message->stops[i]->unit, message->stops[i]->began_wall_ms);
    if (stops->is_unsaved)
        worker->stop_sender = (struct stop_sender){0};
    lease_stops_save(stops);
}
