/* SPDX-License-Identifier: Apache-2.0 */
/* The seeds with one application that its users release and roll back (releases.c), and their law 46
 * (law-releases.c). */
#pragma once

#include "tests/sim/swarm/swarm.h"

#define RELEASES_COMMANDS_MAX 20u
#define RELEASES_FILE         "FILE=" /* Each unit file has this variable, with a number of its own. */

enum role { ROLE_WEB, ROLE_WORKER, ROLE_DB, ROLE_MIGRATE, ROLE_EXTRA, ROLE_COUNT };

extern const char *const releases_units[ROLE_COUNT];

/* A user's command. Each of its requests has its number as the message. */
struct user_command {
    size_t number;
    bool undoes;         /* It is "rollback APP/". */
    unsigned returns_to; /* --release=; 0: not given. */
    unsigned if_newest;  /* 0: not given. */
};

void releases_law_begin(void);
void releases_law_end(void); /* Called when the cluster is at rest. */

/* How many releases the model has. */
unsigned releases_law_count(void);
/* The command is about to send a request. Before a retry, the law is not told again. */
void releases_law_asked(const struct user_command *command);
/* The response to a "rollback APP/" that is no dry run. 'is_retry': an earlier attempt got none. */
void releases_law_answered(const struct user_command *command, unsigned status, const json_t *reply,
                           bool is_retry);
