/* SPDX-License-Identifier: Apache-2.0 */
/* Requests about several units that hosts answer or carry out: POST /statuses, /properties, /orders. Long
 * lists need several requests, because the units of one request, and a host's answer, are limited. */
#pragma once

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "fleetctl/ctl.h"

/* Asks about 'names' from 'start' on, as many as one request may have, unless the first one is answered
 * already. 'body' has the other members of the request, and is changed. Adds the answers to 'answers'
 * (name -> answer), at least the one for the first name; null: the unit does not exist. Fails like
 * ctl_api_call(), and with -ENOTSUP if the leader does not know the request. */
int unit_questions_send(struct ctl *ctl, const char *path, json_t *body, const struct strlist *names,
                        size_t start, uint64_t extra_ms, json_t *answers, struct err *err);

/* Whether the API has the path, judged by the result of the last ctl_api_call(): -ENOENT may also be about a
 * unit. If it has not, the fleetd that was asked, or the leader, is too old. */
bool unit_questions_has_path(const struct ctl *ctl, int r);

/* Prints an error if the answer says that the unit 'name' does not exist, or that no machine has it.
 * Returns an enum ctl_exit. */
int unit_questions_check_answer(const char *name, const json_t *answer);
