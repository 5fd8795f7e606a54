/* SPDX-License-Identifier: Apache-2.0 */
/* Proposals are the scheduler's only way to change the registry. The deciding module builds a command, the
 * leader proposes it to the store (EFFECT_PROPOSE), and scheduler_proposal_done() brings the outcome.
 *
 * One command of each kind is in flight at a time, so each decision is based on the outcome of the last one.
 * A command carries the leader's term, and the store refuses it in any other term. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "fleetd/scheduler/effects.h"

struct scheduler;

/* How long to wait before a command that the store refused is proposed again. */
#define SCHEDULER_RETRY_MS 500u

/* The state of one kind of proposal. */
struct proposal {
    bool in_flight;     /* A command was proposed, and its outcome is not known yet. */
    uint64_t retry_ms;  /* When to retry, because the store refused the last command; 0: it did not. */
    struct effects log; /* The EFFECT_LOGs about the command in flight, for when it is applied. */
};

/* Adds an EFFECT_PROPOSE and returns its command. The caller sets the body. The effect frees the command with
 * all its parts, so each part must be a separate allocation. */
Fleet__Command *scheduler_propose(struct scheduler *scheduler, enum proposal_kind kind, struct effects *out);

/* Records the outcome of the command in flight. If it was applied, its log lines move to 'out'. */
void proposal_end(struct proposal *proposal, bool applied, uint64_t now_ms, struct effects *out);
void proposal_reset(struct proposal *proposal);

/* The earliest time for the next command; UINT64_MAX while one is in flight. */
uint64_t proposal_next_ms(const struct proposal *proposal);

/* Appends an item to the repeated field 'field' of a command's part, and returns the item as an lvalue. */
#define PROPOSAL_APPEND(message, field)                                                                    \
    (*((message)->field = proposal_grow((message)->field, (message)->n_##field, sizeof *(message)->field), \
       &(message)->field[(message)->n_##field++]))
/* Makes room for one more item in a list that only this function has allocated. */
void *proposal_grow(void *items, size_t count, size_t item_size);
