/* SPDX-License-Identifier: Apache-2.0 */
/* When each handover must be reviewed although no machine reports anything: its new copy has run for long
 * enough then, or has failed for good. A drain can have thousands of handovers, each with its own time. */
#pragma once

#include <stdint.h>

#include "base/ordered.h"
#include "base/str.h"

/* {0} is an empty one. */
struct handover_times {
    struct handover_time *by_unit;
    struct ordered by_time;
};

/* The unit's next review is at 'due_ms' at the latest. UINT64_MAX changes nothing. */
void handover_times_add(struct handover_times *times, const char *unit, uint64_t due_ms);
void handover_times_remove(struct handover_times *times, const char *unit);
/* Appends the units whose time has come. */
void handover_times_list_due(const struct handover_times *times, uint64_t now_ms, struct strlist *to);
/* The earliest time; UINT64_MAX: there is none. */
uint64_t handover_times_deadline_ms(const struct handover_times *times);
void handover_times_done(struct handover_times *times);
