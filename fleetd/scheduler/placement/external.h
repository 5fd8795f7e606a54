/* SPDX-License-Identifier: Apache-2.0 */
/* Placements that other schedulers ask for (docs/reference/external-schedulers.md). They become part of the
 * leader's next Schedule command, which is the only one in flight, and are checked against a plan with all
 * that was decided before. So two schedulers that race can never place more on a machine than fits.
 *
 *      scheduler_place() --> open --next decision--> in the command --applied--> placed
 *                             ^ |                          |
 *                             | '--> refused, with why     |
 *                             '------not applied-----------'
 *
 * When all placements of a request are placed or refused, an EFFECT_ANSWER says so. */
#pragma once

#include "fleetd/scheduler/state.h"

void scheduler_add_external(struct scheduler *scheduler, const struct scheduler_request *request);

/* What goes into the command next. Borrowed until the next call. */
struct external_placement {
    const struct registry_unit *unit;
    const char *to, *reason; /* 'to' is NULL: the unit loses its place. */
};

/* Finds the next open placement that is possible, and puts it into 'plan', which assumes that all else in the
 * command was carried out. False: there is none left, or the rest stays open until a unit has left its empty
 * home (homes/departures.h). */
bool scheduler_next_external(struct scheduler *scheduler, struct plan *plan, struct external_placement *ret);

/* The outcome of the command is known. */
void scheduler_end_external(struct scheduler *scheduler);

/* Adds an EFFECT_ANSWER for each request that is through, and forgets it. */
void scheduler_answer_external(struct scheduler *scheduler, struct effects *out);

void scheduler_forget_external(struct scheduler *scheduler);
