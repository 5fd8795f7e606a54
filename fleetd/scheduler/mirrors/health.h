/* SPDX-License-Identifier: Apache-2.0 */
/* What the rest of the leader needs to know of mirrors: for lists, problems, rollouts and reboots. */
#pragma once

#include "fleetd/scheduler/mirrors/state.h"
#include "fleetd/scheduler/problems/findings.h"

struct mirror_status {
    const struct registry_move *mirror; /* NULL: the unit has none. */
    bool has_copy, has_age;
    bool is_copy_unknown; /* Its machine was lost before this leader could ask it. */
    uint64_t age_ms;
    uint64_t pause_ms;             /* Of the last round that froze the units. */
    struct move_progress progress; /* Of the present round. */
    struct err fault;              /* Why it does not work; "": it does, or has not been tried yet. */
};

/* For a unit that is in the group of a mirror, or asks for one. */
struct mirror_status mirror_status_of(const struct scheduler *scheduler, const char *unit);

/* The problems of mirrors and of kept copies. Returns whether the unit may have one; 'out' may be NULL. */
bool mirror_find_problems(const struct scheduler *scheduler, const struct registry_unit *unit,
                          struct findings *out);
bool mirror_is_behind(const struct scheduler *scheduler, const struct registry_move *mirror,
                      const struct mirror_run *run);
/* Updates 'is_blocked' of the run. */
void mirror_review_forecast(const struct scheduler *scheduler, const struct registry_move *mirror,
                            struct mirror_run *run);

/* Whether a reboot of the home moves the units to the mirror, which may be NULL. */
bool mirror_can_carry(const struct scheduler *scheduler, const struct registry_move *mirror);
/* What the machine's reboot waits for: those moves before it, or a round of each mirror after it. NULL:
 * nothing. The caller owns the text. */
char *mirror_drain_progress(const struct scheduler *scheduler, const char *machine_id);
char *mirror_settle_progress(const struct scheduler *scheduler, const char *machine_id);
