/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the list of problems (problems.h) up to date. It examines a subject when that has changed, and again
 * now and then while something is wrong with it. So a healthy cluster costs nothing.
 *
 *      no finding --> found --it has lasted for its grace time--> open --> no finding
 *
 * The registry stores the open problems, and a new leader begins with them. */
#pragma once

#include "fleetd/scheduler/state.h"

void scheduler_init_problems(struct scheduler *scheduler);
void scheduler_forget_problems(struct scheduler *scheduler);
void scheduler_adopt_problems(struct scheduler *scheduler); /* This host begins to lead. */

void scheduler_review_problems(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_problems_deadline_ms(const struct scheduler *scheduler); /* When to call it again. */
