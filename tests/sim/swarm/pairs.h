/* SPDX-License-Identifier: Apache-2.0 */
/* What the seeds with two applications (pairs.c) use of their law (law-pairs.c). */
#pragma once

#include "tests/sim/swarm/swarm.h"

/* In each unit file, the name of its application follows this text. Its URL is http://NAME.test. */
#define PAIRS_OWNER "OWNER="

void pairs_law_begin(void);
void pairs_law_end(void);
/* Follows each URL and each Needs= to the processes behind it. Not for an event. */
void pairs_law_look(void);

/* Posts a user's request, and notes the warnings of its response. Takes over 'body'. */
void pairs_post(struct sim_host *at, const char *path, json_t *body, bool is_forced);
