/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses which hosts take part in consensus, and plans the next step towards that choice, with its reason.
 * Raft changes one server at a time (dissertation §4.1). The rules are in docs/design/consensus.md §9. Pure.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "protocol/limits.h"
#include "raftstore/registry/servers.h"

#define STANDBYS_WANTED  1u
#define VOTERS_MAX       7u
#define VOTERS_WHY_MAX   512
#define VOTERS_ANSWER_MS 3000u /* A server answers if it was heard within this time. */

struct voters_machine {
    uint64_t server_id;
    const char *address, *name; /* The name is for people. */
    const char *value;          /* The value of the metadata key by which voters are spread; "": none. */
    enum vote_wish wish;
    bool leaving;   /* It must have no part in consensus any more. */
    bool trusted;   /* It may get a copy of the data. */
    bool no_leader; /* It must not lead (disable_engine). */
    /* If neither is set, the machine is silent, or had no session with this leader yet. */
    bool alive, lost;
    bool present;      /* Its fleetd has a session, whether its server is heard or not. */
    bool gone;         /* It has been away for longer than the setting voters_grace. */
    bool ready;        /* It is a standby that has caught up and answers. */
    bool guards_files; /* It answers, and without it a file would be on no majority of the voters. */
    uint64_t away_ms;  /* For people. */
};

struct voters_facts {
    const struct store_server *servers;
    size_t server_count;
    const struct voters_machine *machines; /* Sorted by machine id. */
    size_t machine_count;
    unsigned wanted; /* The desired number of voters; odd. */
    uint64_t self;   /* The leader's server id. */
    /* The metadata key by which voters are spread, "": none. It and the following fields are only for
     * people. */
    const char *spread_by;
    uint64_t grace_ms;
    const char *host_role; /* The setting host_role, which decides which machines are trusted. */
};

enum voters_act {
    VOTERS_NOTHING,
    VOTERS_CHANGE,    /* Give this role to 'server_id'. */
    VOTERS_HAND_OVER, /* Hand leadership over to one of 'heirs'. */
    VOTERS_MOVE_SELF, /* This leader is the only voter, and changes its own address to 'address'. */
};

struct voters_plan {
    enum voters_act act;
    uint64_t server_id;
    const char *address;
    enum server_role role;
    uint64_t heirs[RAFT_SERVERS_MAX];
    size_t heir_count;
    char why[VOTERS_WHY_MAX]; /* What is changing or waited for; "": nothing. */
};

/* Pointers in *ret point into the facts. */
void voters_plan(const struct voters_facts *facts, struct voters_plan *ret);

/* Finds the hosts that could take over leadership: the machine with this server id or, if it is 0, each voter
 * that keeps its vote and may lead. At most RAFT_SERVERS_MAX ids. -EBUSY with a text: there is none. */
int voters_heirs(const struct voters_facts *facts, uint64_t server_id, uint64_t *ret, size_t *ret_count,
                 struct err *err);

/* Whether these machines may be demoted or promoted together. -EBUSY with a text: too few voters would be
 * left, or there would be too many. */
int voters_may_demote(const struct voters_facts *facts, const uint64_t *server_ids, size_t count,
                      struct err *err);
int voters_may_promote(const struct voters_facts *facts, const uint64_t *server_ids, size_t count,
                       struct err *err);

/* Whether this machine may be removed, and so lose its vote if it has one. -EBUSY with a text: it answers,
 * and too few of the other voters do; -EAGAIN: too few of them have its files, or have responded to a new
 * leader, so far. */
int voters_may_remove(const struct voters_facts *facts, uint64_t server_id, struct err *err);
