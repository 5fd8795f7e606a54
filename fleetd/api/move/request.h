/* SPDX-License-Identifier: Apache-2.0 */
/* What the routes about moves and their old copies share. */
#pragma once

#include "fleetd/api/homes/homes.h"

/* Returns 'machine_id' itself if the machine was removed. */
const char *move_request_hostname(const struct api_request *request, const char *machine_id);

/* Whether the machine's fleetd is older than MOVE_CHECKS_LEVEL. */
bool move_request_is_older(const struct api_request *request, const char *machine_id);
/* Adds to "warnings" that such a machine does not check 'omission'. */
void move_request_warn_of_older(const struct api_request *request, json_t *json, const char *machine_id,
                                const char *omission);

int move_request_propose(struct home_request *work, enum move_phase phase, api_step *applied);

/* Gives a machine a task of the move, as a part of 'work->asked'. */
void move_request_ask(struct home_request *work, const char *machine_id, const struct registry_move *move,
                      Fleet__MoveTask task, uint64_t timeout_ms);
/* Answers the request if a machine has failed at its task, and returns whether one has. */
bool move_request_refuse_failure(const struct home_request *work);

/* Refuses a home whose data may be outdated since a restore. 'home' may be NULL. */
int move_request_check_verified(const struct api_request *request, const struct registry_home *home,
                                struct err *err);
