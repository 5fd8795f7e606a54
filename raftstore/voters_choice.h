/* SPDX-License-Identifier: Apache-2.0 */
/* The choice of voters and standbys, for the plan in voters.c and its explanation in voters_text.c. */
#pragma once

#include "raftstore/voters.h"

/* A host that could vote: a machine, a server, or both. */
struct candidate {
    /* NULL: the server belongs to no machine, because the host lost its disk or was removed. */
    const struct voters_machine *machine;
    const struct store_server *server; /* NULL: the machine has no part in consensus. */
    bool self, voter, standby;
    unsigned order; /* Its rank among the future voters, from 1; 0: it should not vote. */
    bool spare;     /* It should be the standby beyond the voters. */
};

struct voters_view {
    const struct voters_facts *facts;
    struct candidate *candidates; /* All machines in their order, then the servers without a machine. */
    size_t count;
    struct candidate **servers; /* Those with a server, in the same order. */
    size_t server_count;
    struct candidate *chosen[VOTERS_MAX]; /* The future voters, by rank. */
    size_t chosen_count;
    size_t goal;      /* The number of future voters. */
    size_t possible;  /* The same if all silent hosts were alive. */
    size_t trusting;  /* The same if every machine were trusted. */
    size_t untrusted; /* The number of machines that could vote, but are not trusted. */
    size_t voters, answering;
};

/* The facts are borrowed until voters_view_done(). */
void voters_view_init(struct voters_view *view, const struct voters_facts *facts);
void voters_view_done(struct voters_view *view);

static inline bool candidate_is_barred(const struct candidate *candidate)
{
    return candidate->machine == NULL || candidate->machine->leaving ||
           candidate->machine->wish == VOTE_NEVER;
}

/* The host has a copy of the data, or may get one. */
static inline bool candidate_may_keep_data(const struct candidate *candidate)
{
    return candidate->voter || candidate->standby || candidate->machine->trusted;
}

/* The host was removed, or has been away for too long. */
static inline bool candidate_is_dead(const struct candidate *candidate)
{
    return candidate->machine == NULL || candidate->machine->gone;
}

/* Whether this voter's server answers. A session alone is not enough, because consensus needs the server. It
 * is also not necessary: a removed machine still counts, and so does a host whose session has not begun
 * yet. */
static inline bool candidate_answers(const struct candidate *candidate)
{
    return candidate->self || candidate->server->silent_ms < VOTERS_ANSWER_MS;
}

static inline bool candidate_is_ready(const struct candidate *candidate)
{
    return candidate->standby && candidate->machine != NULL && candidate->machine->alive &&
           candidate->machine->ready;
}

/* It keeps its part in consensus until enough voters have its files. */
static inline bool candidate_guards_files(const struct candidate *candidate)
{
    return candidate->machine != NULL && candidate->machine->guards_files;
}

/* It votes, but should not. */
static inline bool candidate_drops_out(const struct candidate *candidate)
{
    return candidate->voter && candidate->order == 0;
}

static inline bool candidate_joins(const struct candidate *candidate)
{
    return !candidate->voter && candidate->order != 0;
}

/* Whether a machine has this server id. */
bool voters_has_machine(const struct voters_facts *facts, uint64_t id);

/* Whether the host is there, but at another address than in the log. */
bool candidate_has_moved(const struct candidate *candidate);

const char *candidate_name(const struct candidate *candidate);

/* The candidate that is this leader; NULL: there is none. */
const struct candidate *voters_self(const struct voters_view *view);

/* The other candidate whose server has this machine's address in the log; NULL: none. As long as that server
 * is there, this machine can get no part, because libraft refuses two servers at one address. */
const struct candidate *voters_holder(const struct voters_view *view, const struct candidate *candidate);

/* Whether this voter may lose its vote now: the remaining voters have a majority that answers. */
bool voters_can_spare(const struct voters_view *view, const struct candidate *candidate);

/* Sets plan->why. */
void voters_explain(const struct voters_view *view, struct voters_plan *plan);
