/* SPDX-License-Identifier: Apache-2.0 */
/* Requests that change the same unit take turns. The outcome of such a request depends on the registry:
 * whether the unit is created, whether an instance gets its template's text, whether a placement is given up
 * first. So a request is decided only when the store has finished all earlier changes of its units. Then the
 * decision still holds when the change is applied.
 *
 *      api_turn_take() --first in all queues--> decided --proposed--> applied: the next request is due
 *          '--waits: api_turn_tick() calls begin() again--^     '--answered at once: the next request is due
 *
 * A request joins the queues of all its units at the same moment, so two requests never wait for each other.
 */
#pragma once

#include <stdbool.h>

#include "fleetd/api/request.h"

/* Requests for many replicas also take this turn, or the store could apply them all in one turn of the loop.
 * A request whose size does not follow from its units adds the name itself. */
#define API_LARGE_TURN "/large"

/* Joins the queues of 'units', which may repeat. Returns 1 if the request may be decided now; 0 if it waits,
 * with a copy of 'message'; -ENOSPC if too many requests wait. */
int api_turn_take(struct api_request *request, const Fleet__ApiRequest *message, const struct strlist *units);

/* Whether a request has the turn of this name. */
bool api_turn_is_taken(const struct api *api, const char *name);

/* Whether the turn is still to come. 'turn' may be NULL. */
bool api_turn_waits(const struct api_turn *turn);

/* The change is applied, or there will be none. 'turn' may be NULL. */
void api_turn_end(struct api_turn *turn);

/* Calls 'begin' for the requests whose turn has come. */
typedef void api_turn_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_turn_tick(struct api *api, api_turn_begin *begin);
uint64_t api_turn_deadline_ms(const struct api *api); /* 0 if a turn has come, or else UINT64_MAX. */
