/* SPDX-License-Identifier: Apache-2.0 */
/* Law 26: a reader of /events gets each event once, in order, whichever host it asks and whichever host
 * leads. */
#include <config.h>

#include <inttypes.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "tests/sim/swarm/swarm.h"

#define POLL_MS     700u
#define CATCH_UP_MS 120000u

static struct reader {
    char cursor[128];
    uint64_t number; /* Of the last event that it has got. */
    unsigned requests;
    bool is_waiting;
} reader;

static void check_event(const json_t *json)
{
    const uint64_t number = (uint64_t)json_integer_value(json_object_get(json, "number"));
    struct event_reader truth;
    const struct registry_event *event;

    event_reader_init(&truth, sim_truth(), reader.number);
    event = event_reader_next(&truth);
    if (event == NULL || event->number != number || !streq(event->unit, swarm_text(json, "unit")) ||
        !streq(event_kind_to_string(event->kind), swarm_text(json, "kind")))
        sim_fail("law 26: after event %" PRIu64 ", the reader gets %s with number %" PRIu64, reader.number,
                 swarm_text(json, "kind"), number);
    reader.number = number;
}

static void on_page(const json_t *reply, void *data)
{
    const json_t *events = json_object_get(reply, "events");

    reader.is_waiting = false;
    for (size_t i = 0; i < json_array_size(events); i++)
        check_event(json_array_get(events, i));
    if (reply != NULL)
        snprintf(reader.cursor, sizeof reader.cursor, "%s", swarm_text(reply, "cursor"));
}

static bool is_behind(void)
{
    return reader.number < registry_last_event_number(sim_truth());
}

/* Asks only if there is something new, so that a cluster at rest has no open request. */
static void on_poll(void *data, bool lost)
{
    _cleanup_(freep) char *path = NULL;

    if (lost)
        return;
    sim_after(POLL_MS, SIM_NOBODY, NULL, on_poll, NULL);
    if (reader.is_waiting || !is_behind())
        return;
    path = xasprintf("events?cursor=%s", reader.cursor);
    reader.is_waiting = true;
    swarm_read(&sim.hosts[reader.requests++ % swarm.host_count], "GET", path, NULL, on_page, NULL);
}

void swarm_events_begin(void)
{
    reader = (struct reader){0};
    sim_after(POLL_MS, SIM_NOBODY, NULL, on_poll, NULL);
}

/* The cursor is of another cluster now. */
void swarm_events_restored(void)
{
    reader = (struct reader){0};
}

void swarm_events_end(void)
{
    const uint64_t until_ms = sim.now_ms + CATCH_UP_MS;

    while (reader.is_waiting || is_behind()) {
        if (sim.now_ms > until_ms)
            sim_fail("law 26: the reader does not get the events after number %" PRIu64, reader.number);
        sim_run_until(sim.now_ms + POLL_MS);
    }
}
