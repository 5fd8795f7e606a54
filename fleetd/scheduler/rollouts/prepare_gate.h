/* SPDX-License-Identifier: Apache-2.0 */
/* A rollout updates a running instance only after its machine has prepared the new revision
 * (docs/design/rollouts.md). So an instance whose preparation fails keeps its old revision in the registry,
 * too. When the first instance is prepared, the machines of all others are asked. */
#pragma once

#include "fleetd/scheduler/rollouts/instances.h"

/* Takes the instances that are not prepared out of the step. If a preparation has failed, and the rollout
 * does not pass over failures, returns true: that instance now counts as failed, and the step must be decided
 * again. */
bool rollout_await_preparation(struct review *r, struct rollout_step *step);

/* The step waits for a job on this machine. Lets the machines of the step pull their image meanwhile, once.
 * Only the preparation counts: it finds the image, or pulls it. */
void rollout_pull_ahead(const struct review *r, const struct rollout_step *step, const char *job_machine_id,
                        struct effects *out);

/* Asks the remaining machines when it is time, and ends the requests that the rollout no longer needs. */
void rollout_review_requests(const struct review *r);

/* Whether a machine that runs a revision with the requirements 'a' also suits those of the next one. */
bool rollout_selects_same_machines(const struct requirements *a, const struct requirements *b);
