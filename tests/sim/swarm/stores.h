/* SPDX-License-Identifier: Apache-2.0 */
/* What the data of law 50 contains. Each move, round and restore point carries it along. Only the seeds of
 * points.c write to it. */
#pragma once

#include "protocol/move_task.h"
#include "tests/sim/swarm/swarm.h"

#define STORE_COUNT 2u /* The first two apps have one each. */

struct store_contents {
    unsigned schema; /* The release whose code has migrated it last. */
    unsigned format; /* The same for the database's own program. */
    uint64_t writes; /* How many it has acknowledged. */
};

struct stores {
    struct store_contents items[STORE_COUNT];
};

/* ---- stores.c ---- */

void swarm_stores_begin(void);
struct stores *swarm_stores_on(const struct sim_host *host);
/* The host gets those of 'copy' that are in these directories. */
void swarm_stores_install(const struct sim_host *host, const struct strlist *directories,
                          const struct stores *copy);

struct point_task {
    enum move_task kind;
    const struct sim_host *host;
    uint64_t work_id;
    unsigned copies; /* A bit for each of its directories, from swarm_point_directories(). */
    unsigned required;
};

unsigned swarm_point_directories(char *const *directories, size_t count);
/* Returns whether the task has succeeded. Also for the MOVE_TASK_PURGE of a restore point. */
bool swarm_point_carry_out(const struct point_task *task);
void swarm_point_tasks_fail(const struct sim_host *host, uint64_t ms);
/* A host with a copy that the registry does not list; NULL: there is none. */
const struct sim_host *swarm_unlisted_copy(void);

/* ---- law-points.c ---- */

/* A return is about to replace 'live'. */
void points_law_exchanges(const struct sim_host *host, const struct store_contents *live,
                          const struct store_contents *copy);
