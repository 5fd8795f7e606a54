/* SPDX-License-Identifier: Apache-2.0 */
/* The words for a rollout in its row (rows.h). 'rollout' is a response to GET /rollouts/NAME. */
#pragma once

#include "fleetctl/ctl.h"
#include "fleetctl/wait/rows.h"

/* "1 of 3 healthy; web@2: it must run for 10s to count as healthy"; "": a new leader does not know yet. The
 * caller owns the text. */
char *rollout_words_step(const struct rows *rows, const json_t *rollout, bool is_rolling_back);

/* " on node1, node2", " on 7 hosts" or "". The caller owns the text. */
char *rollout_words_hosts(struct ctl *ctl, const json_t *rollout);

/* For a paused rollout: whether it has failed, and what still runs. The caller owns the text. */
char *rollout_words_paused(const json_t *rollout);
