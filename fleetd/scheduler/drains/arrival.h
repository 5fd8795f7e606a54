/* SPDX-License-Identifier: Apache-2.0 */
/* A service that was healthy is *arriving* from the moment fleet moves it until it is healthy again. The
 * registry records that, so a new leader knows it. If the service fails meanwhile, the cause may be its new
 * machine. It avoids that machine (failure_limit.h), and so goes to the next one that fits.
 *
 * Its copy stops before the next one starts. While an old copy still runs, handover_failure.h decides
 * instead. A rollout judges its own revision. */
#pragma once

#include "fleetd/scheduler/state.h"

/* The value of Placement.arriving. 'stays': the placement leaves the unit on its machine. */
bool scheduler_will_be_arriving(const struct scheduler *scheduler, const struct registry_unit *unit,
                                bool stays);

/* Lets arriving units avoid the machines where they have failed, and fills 'arrivals.healthy'. */
void scheduler_review_arrivals(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_arrivals_deadline_ms(const struct scheduler *scheduler);
void scheduler_forget_arrivals(struct scheduler *scheduler);
