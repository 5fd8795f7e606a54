/* SPDX-License-Identifier: Apache-2.0 */
/* What each phase of a restore point means, and which may follow it (points.h). */
#include <config.h>

#include <assert.h>

#include "raftstore/registry/restore_points/points.h"

enum {
    IS_OPEN = 1 << 0,
    GATES = 1 << 1,
    CLOSES = 1 << 2,
    STOPS = 1 << 3,
    PAUSES_MIRRORS = 1 << 4,
    PRECEDES_TRIAL = 1 << 5,
    RETURNS = 1 << 6,
    IS_DOWN = IS_OPEN | GATES | CLOSES | STOPS | PAUSES_MIRRORS,
};

#define TO(phase) (1u << POINT_##phase)

/* clang-format off */
static const struct {
    const char *name;
    unsigned traits, next;
} phases[POINT_PHASE_COUNT] = {
    [POINT_PREPARING]        = {"preparing",        IS_OPEN | GATES | PRECEDES_TRIAL,          TO(COPYING) | TO(ENDED)},
    [POINT_COPYING]          = {"copying",          IS_OPEN | GATES | PRECEDES_TRIAL,          TO(CLOSING) | TO(ENDED)},
    [POINT_CLOSING]          = {"closing",          IS_OPEN | GATES | PRECEDES_TRIAL | CLOSES, TO(STOPPING) | TO(ENDED)},
    [POINT_STOPPING]         = {"stopping",         IS_DOWN | PRECEDES_TRIAL,                  TO(TRYING) | TO(RESTARTING)},
    [POINT_TRYING]           = {"trying",           IS_OPEN | CLOSES | PAUSES_MIRRORS,         TO(KEPT) | TO(RETURN_STOPPING)},
    [POINT_KEPT]             = {"kept",             0,                                         TO(RETURN_PREPARING) | TO(ENDED)},
    [POINT_RETURN_PREPARING] = {"return-preparing", IS_OPEN | GATES | RETURNS,                 TO(RETURN_CLOSING) | TO(KEPT)},
    [POINT_RETURN_CLOSING]   = {"return-closing",   IS_OPEN | GATES | RETURNS | CLOSES,        TO(RETURN_STOPPING) | TO(KEPT)},
    [POINT_RETURN_STOPPING]  = {"return-stopping",  IS_DOWN | RETURNS,                         TO(EXCHANGING) | TO(KEPT) | TO(TRYING)},
    [POINT_EXCHANGING]       = {"exchanging",       IS_DOWN | RETURNS,                         TO(RESTARTING)},
    [POINT_RESTARTING]       = {"restarting",       IS_OPEN | CLOSES | PAUSES_MIRRORS,         TO(ENDED)},
    [POINT_ENDED]            = {"ended",            0,                                         0},
};
/* clang-format on */

const char *point_phase_to_string(enum point_phase phase)
{
    assert(phase < POINT_PHASE_COUNT);
    return phases[phase].name;
}

const char *point_outcome_to_string(enum point_outcome outcome)
{
    static const char *const words[POINT_OUTCOME_COUNT] = {
        [POINT_UNDECIDED] = "",
        [POINT_DONE] = "done",
        [POINT_FAILED] = "failed",
        [POINT_RETURNED] = "returned",
        [POINT_UNDONE] = "undone",
        [POINT_ABORTED] = "aborted",
        [POINT_UNPROTECTED] = "unprotected",
    };

    assert(outcome < POINT_OUTCOME_COUNT);
    return words[outcome];
}

bool point_may_move(enum point_phase from, enum point_phase to)
{
    return from < POINT_PHASE_COUNT && to < POINT_PHASE_COUNT && (phases[from].next & 1u << to) != 0;
}

bool point_is_open(const struct registry_point *point)
{
    return (phases[point->phase].traits & IS_OPEN) != 0;
}

bool point_closes_routes(const struct registry_point *point)
{
    return (phases[point->phase].traits & CLOSES) != 0;
}

bool point_stops_units(const struct registry_point *point)
{
    return (phases[point->phase].traits & STOPS) != 0;
}

bool point_gates_rollouts(const struct registry_point *point)
{
    return (phases[point->phase].traits & GATES) != 0;
}

bool point_pauses_mirrors(const struct registry_point *point)
{
    return (phases[point->phase].traits & PAUSES_MIRRORS) != 0;
}

bool point_precedes_trial(const struct registry_point *point)
{
    return (phases[point->phase].traits & PRECEDES_TRIAL) != 0;
}

bool point_is_returning(const struct registry_point *point)
{
    return (phases[point->phase].traits & RETURNS) != 0;
}

bool point_has_old_files(const struct registry_point *point)
{
    return point->outcome != POINT_UNDECIDED &&
           (point->phase == POINT_EXCHANGING || point->phase == POINT_RESTARTING);
}
