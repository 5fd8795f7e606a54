/* SPDX-License-Identifier: Apache-2.0 */
/* The units that may write to a mirror's data on its home, and until when. */
#pragma once

#include "fleetd/scheduler/mirrors/state.h"

/* The names are borrowed, and NULL if there is no such unit. */
struct writers {
    const char *running;   /* A sticky unit that runs on a home that responds. */
    const char *unleased;  /* A writer that may run, and that no lease stops. */
    uint64_t stop_ms;      /* The longest stop time under the lease. */
    uint64_t lease_end_ms; /* Of a silent home: when the units with a lease have surely stopped. */
    uint64_t written_ms;   /* No unit has written since, or will. */
};

struct writers writers_find(const struct scheduler *scheduler, const struct registry_move *mirror,
                            const struct move_group *group);

bool writers_have_stopped(const struct scheduler *scheduler, const struct registry_move *mirror);

/* Records in the run what a home no longer tells after its loss or its boot. */
void writers_survey(const struct scheduler *scheduler, const struct registry_move *mirror,
                    struct mirror_run *run);
