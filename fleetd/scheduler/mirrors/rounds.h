/* SPDX-License-Identifier: Apache-2.0 */
/* The jobs of a mirror's machines, one at a time: the mirror describes its copy, it checks that it could run
 * the units, the home examines its data, and both make a round. */
#pragma once

#include "fleetd/scheduler/mirrors/state.h"

/* A job ends with the session of its machine, and what the machine has said is in doubt then. */
void mirror_follow_sessions(const struct scheduler *scheduler, struct mirror_run *run);

/* When the round after that of 'round_ms' is due: at most one interval later. Quick rounds of many mirrors
 * gather at a few points of the interval, because rounds in a row cost less than single ones. Pure. */
uint64_t mirror_next_round_ms(uint64_t round_ms, uint64_t interval_ms, bool was_quick, size_t mirror_count);

/* Begins or continues the job that is due. A mirror without an owner only describes its copy. */
void mirror_run_jobs(struct scheduler *scheduler, const struct registry_move *mirror, struct mirror_run *run,
                     struct effects *out);

/* Returns whether both machines have deleted their files, or were removed. */
bool mirror_delete_files(struct scheduler *scheduler, const struct registry_move *mirror,
                         struct mirror_run *run, struct effects *out);
/* Both machines of a kept mirror delete all but its complete copy. New sessions repeat that. */
void mirror_trim_files(struct scheduler *scheduler, const struct registry_move *mirror,
                       struct mirror_run *run, struct effects *out);
