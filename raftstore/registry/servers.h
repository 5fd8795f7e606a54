/* SPDX-License-Identifier: Apache-2.0 */
/* The servers of the Raft configuration, as plain data. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum server_role { /* The numbers are libraft's. */
                   SERVER_REMOVED = -1,
                   SERVER_STANDBY = 0, /* Receives the log, but does not vote. */
                   SERVER_VOTER = 1,
                   SERVER_SPARE = 2, /* Named in the configuration, but receives no log. */
};

/* Whether a person wants the machine to vote. */
enum vote_wish {
    VOTE_AUTOMATIC,
    VOTE_ALWAYS, /* It votes in preference to other machines. */
    VOTE_NEVER,
};

#define SERVER_ID_STEP UINT64_C(0x1e3779b97f4a7c15)

/* The id of a server after it has discarded its log (docs/design/consensus.md §5.1). The host and the leader
 * compute the same one. Like all server ids, it has 63 bits and is not 0. */
static inline uint64_t server_id_next(uint64_t id)
{
    const uint64_t next = (id + SERVER_ID_STEP) & INT64_MAX;

    return next != 0 ? next : 1;
}

struct store_server {
    uint64_t id;
    const char *address; /* Borrowed until the loop's next turn. */
    enum server_role role;
    /* The leader knows the following fields of every server. Any other host knows them only of itself. */
    bool caught_up;     /* It has the whole log, except for the latest entries. */
    bool promoting;     /* The leader is giving it a vote, and that change is not committed yet. */
    uint64_t silent_ms; /* Time since its latest message; UINT64_MAX: there was none. */
};
