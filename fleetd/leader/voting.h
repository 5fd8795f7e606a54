/* SPDX-License-Identifier: Apache-2.0 */
/* Decides who votes: gives the facts to raftstore/voters.h, and carries out its plan, one step at a time. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "raftstore/voters.h"

struct leader;
struct voting;

struct voting *voting_new(struct leader *leader);
void voting_free(struct voting *voting);
void voting_begin(struct voting *voting); /* This host leads now. */
/* Once a second: takes the next step of the plan, if there is one. */
void voting_step(struct voting *voting);
/* The facts for raftstore/voters.h; NULL: this host does not lead. Borrowed until the next call, or the
 * loop's next turn. */
const struct voters_facts *voting_facts(struct voting *voting);
bool voting_is_busy(const struct voting *voting); /* A change of the Raft configuration is under way. */

/* Offers leadership to these servers. -EBUSY: not possible now. */
int voting_hand_over(struct voting *voting, const uint64_t *server_ids, size_t count, struct err *err);
