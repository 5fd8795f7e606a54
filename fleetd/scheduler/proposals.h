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

#include "base/alloc.h"
#include "base/name_map.h"
#include "fleetd/scheduler/effects.h"

struct registry_unit;
struct scheduler;

/* How long to wait before a command that the store refused is proposed again. */
#define SCHEDULER_RETRY_MS 500u

/* The state of one kind of proposal. */
struct proposal {
    bool in_flight;     /* A command was proposed, and its outcome is not known yet. */
    bool lacks_level;   /* Of a batch, at its last review. */
    uint64_t retry_ms;  /* When to retry, because the store refused the last command; 0: it did not. */
    struct effects log; /* The EFFECT_LOGs about the command in flight, for when it is applied. */
    struct name_map
        due; /* Of a batch: its units, each with the time of its next check; the earliest first. */
};

/* Adds an EFFECT_PROPOSE and returns its command, which has a shallow copy of 'body'. The effect frees the
 * command with all its parts, so each part of the body must be a separate allocation. */
Fleet__Command *scheduler_propose(struct scheduler *scheduler, enum proposal_kind kind,
                                  const ProtobufCMessage *body, struct effects *out);

/* Records the outcome of the command in flight. If it was applied, its log lines move to 'out'. */
void proposal_end(struct proposal *proposal, bool applied, uint64_t now_ms, struct effects *out);
void proposal_done(struct proposal *proposal);

/* The earliest time for the next command; UINT64_MAX while one is in flight. */
uint64_t proposal_next_ms(const struct proposal *proposal);

/* Appends an item to the repeated field 'field' of a command's part, and returns the item as an lvalue. */
#define PROPOSAL_APPEND(message, field)                                                                    \
    (*((message)->field = proposal_grow((message)->field, (message)->n_##field, sizeof *(message)->field), \
       &(message)->field[(message)->n_##field++]))
/* Appends a new message, which the function 'init' initializes, and returns it. */
#define PROPOSAL_ADD(message, field, init)                            \
    ({                                                                \
        __typeof__(*(message)->field) item_ = xmalloc(sizeof *item_); \
                                                                      \
        init(item_);                                                  \
        PROPOSAL_APPEND(message, field) = item_;                      \
    })

/* Makes room for one more item in a list that only this function has allocated. */
void *proposal_grow(void *items, size_t count, size_t item_size);

/* A batch records one fact about many units. A marked unit that is due stays so until the registry has the
 * fact, because a command may be refused, or full. */
struct unit_batch {
    enum proposal_kind kind;
    const ProtobufCMessageDescriptor *body;
    unsigned level;    /* All units are reviewed when the cluster reaches this feature level. */
    uint64_t delay_ms; /* Before each call of add() for a unit. */
    bool (*is_due)(const struct scheduler *scheduler, const struct registry_unit *unit);
    /* Adds a unit that is due to the command's body. Only a batch with a delay may return false: not yet. */
    bool (*add)(const struct scheduler *scheduler, const struct registry_unit *unit, void *body);
};

void unit_batch_review(struct scheduler *scheduler, const struct unit_batch *batch, struct effects *out);
uint64_t unit_batch_deadline_ms(const struct scheduler *scheduler, const struct unit_batch *batch);
