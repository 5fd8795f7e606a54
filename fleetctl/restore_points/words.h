/* SPDX-License-Identifier: Apache-2.0 */
/* Texts about a restore point, which is an item of GET /restore-points. Pure. The caller owns each text that
 * is not const. */
#pragma once

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

bool point_is_in(const json_t *point, const char *phase);
bool point_has_outcome(const json_t *point, const char *outcome);
bool point_is_going_back(const json_t *point); /* A return has begun, and has not ended. */

/* "node2 and node3": the machines with its copies, or with the data that they have replaced. "": none. */
char *point_words_homes(const json_t *point);

/* "Unit web.service: revision 8 failed before any visitor reached it: CAUSE" */
char *point_words_failure(const json_t *point);

/* Why a failed release has not returned. */
char *point_words_obstacle(const json_t *point);

/* For its release in a list: "restore point". Static; NULL: there is nothing to say, or no point. */
const char *point_words_brief(const json_t *point);

/* "from before release 8, on node2; 2h old, expires in 6d 22h", or what an open one is doing. */
char *point_words_state(const json_t *point, uint64_t now_ms);
