/* SPDX-License-Identifier: Apache-2.0 */
/* Why the needs of a unit are not met, and whether waiting will help. The search follows a needed unit that
 * waits in turn, to the unit at the end of the chain. Asking changes nothing. */
#pragma once

#include <stdbool.h>
#include <stdlib.h>

#include "raftstore/registry/registry.h"

struct scheduler;

/* Of several needs, the last one in this order counts. */
enum need_state {
    NEED_MET,
    NEED_COMING, /* The needed unit is on its way. */
    NEED_ABSENT, /* It does not exist, or is not started. */
    NEED_FAILED, /* It has failed, and is not retried; or it fits on no machine. */
};

struct need_cause {
    enum need_state state;
    const char *unit; /* At the end of the chain; NULL: there is none. Borrowed from the registry. */
    bool is_running;  /* That unit is a job, and runs or is being prepared now. */
    bool is_doubtful; /* That unit is a service that has failed before, and that no rollout watches. */
    char *text;       /* "waiting for ..."; NULL if the needs are met. */
};

static inline void need_cause_done(struct need_cause *cause)
{
    free(cause->text);
    *cause = (struct need_cause){0};
}

/* 'needs' are services and jobs that are not ready. Replaces '*cause' if one of them is worse. */
void need_cause_add(const struct scheduler *scheduler, const struct strlist *needs, struct need_cause *cause);
/* The same for the needs that keep a stored unit from starting, without a time limit. */
void need_cause_add_unit(const struct scheduler *scheduler, const struct registry_unit *unit,
                         struct need_cause *cause);
