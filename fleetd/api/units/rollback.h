/* SPDX-License-Identifier: Apache-2.0 */
/* What the rollback of units (POST /rollouts) shares with that of an application (POST /rollbacks). */
#pragma once

#include "fleetd/api/request.h"

/* "rolled back by root on node1: lunch". 'message' may be "". The caller owns the text. */
char *api_rollout_reason(const struct api_request *request, const char *action, const char *message);

/* As api_request_take_turn(), for the rollback of these units. */
bool api_rollback_take_turn(struct api_request *request, const Fleet__ApiRequest *message,
                            const struct strlist *units);

enum { ROLLBACK_FORCED = 1 << 0, ROLLBACK_WITH_DATA = 1 << 1 };

/* Runs the table of checks on the rollbacks among the steps. Adds the warnings only if they pass. A releaser
 * can force nothing. */
int api_rollback_check(const struct api_request *request, const Fleet__ChangeRollouts *steps, unsigned flags,
                       struct strlist *warnings, struct err *err);

/* Sets the members "name", "fromRevision" and "toRevision" of a new object. */
json_t *api_rollback_json(const char *name, unsigned from, unsigned to);

/* Describes the units that keep a release which the steps undo in part: as the items of "rest", and as
 * warnings. The caller owns the array. */
json_t *api_rollback_rest(const struct api_request *request, const Fleet__ChangeRollouts *steps,
                          struct strlist *warnings);
