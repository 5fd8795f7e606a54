/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/events/cursor.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/alloc.h"

#define NUMBER_DIGITS_MAX 16

/* Both ids are random. */
static uint64_t origin_of(const struct registry *registry)
{
    uint64_t origin = 0;

    for (size_t i = 0; i < sizeof origin; i++)
        origin =
            origin << 8 | (uint8_t)(registry_cluster_id(registry)[i] ^ registry_history(registry)->id[i]);
    return origin;
}

struct event_cursor event_cursor_at(const struct registry *registry, const struct registry_event *event)
{
    return (struct event_cursor){.origin = origin_of(registry),
                                 .number = event != NULL ? event->number : 0,
                                 .wall_ms = event != NULL ? event->wall_ms : 0,
                                 .seen = registry_last_event_number(registry)};
}

static bool has_other_time(const struct registry *registry, const struct event_cursor *cursor)
{
    struct event_reader reader;
    const struct registry_event *event;

    event_reader_init(&reader, registry, cursor->number);
    event = event_reader_previous(&reader);
    return event != NULL && event->number == cursor->number && cursor->wall_ms != 0 &&
           event->wall_ms != cursor->wall_ms;
}

enum cursor_state event_cursor_check(const struct registry *registry, const struct event_cursor *cursor)
{
    if (cursor->origin != origin_of(registry) || has_other_time(registry, cursor))
        return CURSOR_FOREIGN;
    if (cursor->number > registry_last_event_number(registry))
        return CURSOR_AHEAD;
    return registry_events_dropped(registry, cursor->number, cursor->seen) ? CURSOR_OVERTAKEN : CURSOR_VALID;
}

/* The last event that this history may share with the one before it; 0: none is known. */
static uint64_t last_shared_number(const struct registry *registry)
{
    struct event_reader reader;
    const struct registry_event *event;

    event_reader_init(&reader, registry, UINT64_MAX);
    while ((event = event_reader_previous(&reader)) != NULL)
        if (event->kind == EVENT_CLUSTER_RECOVERED || event->kind == EVENT_CLUSTER_RESTORED)
            return event->number - 1;
    return 0;
}

struct event_cursor event_cursor_resume(const struct registry *registry, const struct event_cursor *cursor)
{
    const uint64_t most = event_cursor_check(registry, cursor) == CURSOR_OVERTAKEN
                              ? cursor->number
                              : last_shared_number(registry);
    struct event_cursor resumed = event_cursor_at(registry, NULL);

    resumed.number = cursor->number < most ? cursor->number : most;
    return resumed;
}

bool event_cursor_parse(const char *text, struct event_cursor *ret)
{
    uint64_t parts[4];

    for (size_t i = 0; i < ARRAY_SIZE(parts); i++) {
        const size_t size = strspn(text, "0123456789abcdef");

        if (size == 0 || size > NUMBER_DIGITS_MAX || text[size] != (i + 1 < ARRAY_SIZE(parts) ? '-' : '\0'))
            return false;
        parts[i] = strtoull(text, NULL, 16);
        text += size + 1;
    }
    *ret =
        (struct event_cursor){.origin = parts[0], .number = parts[1], .wall_ms = parts[2], .seen = parts[3]};
    return true;
}

char *event_cursor_format(const struct event_cursor *cursor)
{
    return xasprintf("%016" PRIx64 "-%" PRIx64 "-%" PRIx64 "-%" PRIx64, cursor->origin, cursor->number,
                     cursor->wall_ms, cursor->seen);
}
