/* SPDX-License-Identifier: Apache-2.0 */
/* Proposes the commands that create the remaining replicas of a large request
 * (raftstore/registry/replicas.h). Until the last one, only the units of lost machines are placed, and no
 * rollout takes a step, so neither acts on a part of a request. */
#pragma once

#include "fleetd/scheduler/state.h"

void scheduler_propose_growth(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_growth_deadline_ms(const struct scheduler *scheduler);
void scheduler_end_growth(struct scheduler *scheduler, bool applied, struct effects *out);
