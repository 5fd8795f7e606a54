/* SPDX-License-Identifier: Apache-2.0 */
/* The cursor of GET /events: a reader's position in the cluster's events (docs/design/problems.md). Pure. */
#pragma once

#include "raftstore/registry/registry.h"

struct event_cursor {
    uint64_t origin;  /* Identifies the cluster and the history of its data. */
    uint64_t number;  /* The reader has passed this event; 0: none. */
    uint64_t wall_ms; /* That event's time; 0: unknown. */
    uint64_t seen;    /* The last event when the cursor was made. The reader knows of earlier gaps. */
};

enum cursor_state {
    CURSOR_VALID,
    CURSOR_OVERTAKEN, /* Events after it were dropped. */
    CURSOR_FOREIGN,   /* It is from another cluster, or from before a recovery or a restore. */
    CURSOR_AHEAD,     /* This registry does not have its event yet. */
};

/* The cursor behind 'event'; NULL: before all events. */
struct event_cursor event_cursor_at(const struct registry *registry, const struct registry_event *event);

enum cursor_state event_cursor_check(const struct registry *registry, const struct event_cursor *cursor);
/* The valid cursor with which a reader misses least, after it was told that 'cursor' is not valid. */
struct event_cursor event_cursor_resume(const struct registry *registry, const struct event_cursor *cursor);

bool event_cursor_parse(const char *text, struct event_cursor *ret);
char *event_cursor_format(const struct event_cursor *cursor); /* The caller owns the text. */
