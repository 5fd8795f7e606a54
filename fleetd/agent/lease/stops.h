/* SPDX-License-Identifier: Apache-2.0 */
/* The stops that the end of this host's lease has caused, until the leader has noted them:
 *
 *      the lease stops a unit --> lasting --it starts again, or leaves--> ended --noted--> forgotten
 *
 * The list is also in a file, for the next fleetd. That lies in /run, because a disk that hangs is one of the
 * causes. Errors are logged: the list also works without the file. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/str.h"

#define LEASE_STOPS_MAX 4096u /* Beyond this, the oldest stop is forgotten. */

enum lease_stop_state {
    LEASE_STOP_LASTING,
    LEASE_STOP_RESUMED, /* The unit was started again. */
    LEASE_STOP_LEFT,    /* The unit is no longer to run here. */
    LEASE_STOP_STATE_COUNT,
};

struct lease_stop {
    char *unit;
    uint64_t began_wall_ms;
    uint64_t began_ms, duration_ms; /* On CLOCK_BOOTTIME. The duration is 0 while the stop lasts. */
    enum lease_stop_state state;
    bool keeper_failed;
};

/* All zero is an empty list without a file. */
struct lease_stops {
    char *directory, *name;   /* Of the file. */
    struct lease_stop *items; /* The oldest first. */
    size_t count, capacity;
    bool is_unsaved;
    uint64_t ended_count; /* Rises with each stop that ends. */
};

void lease_stops_open(struct lease_stops *stops, const char *path);
void lease_stops_done(struct lease_stops *stops);
/* Writes the file if the list has changed. */
void lease_stops_save(struct lease_stops *stops);

/* Adds a lasting stop, unless the unit has one. The name is copied. */
void lease_stops_begin(struct lease_stops *stops, struct lease_stop stop);
/* Ends the unit's lasting stop, if it has one. */
void lease_stops_end(struct lease_stops *stops, const char *unit, enum lease_stop_state state,
                     uint64_t now_ms);
/* Forgets a stop that has ended. */
void lease_stops_forget(struct lease_stops *stops, const char *unit, uint64_t began_wall_ms);

/* Adds the units whose stops last. */
void lease_stops_add_lasting(const struct lease_stops *stops, struct strlist *units);
