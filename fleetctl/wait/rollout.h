/* SPDX-License-Identifier: Apache-2.0 */
/* Follows rollouts (GET /rollouts) to their end, and says how far they are. */
#pragma once

#include <jansson.h>

#include "fleetctl/wait/wait.h"

/* The command that has begun the rollouts. It chooses the words for their progress and their end. */
enum rollout_kind { ROLLOUT_KIND_UPDATE, ROLLOUT_KIND_RESTART, ROLLOUT_KIND_ROLLBACK };

struct rollout_follower {
    struct ctl *ctl;
    enum rollout_kind kind;
    json_t *goals;      /* Name -> the revision to wait for. */
    json_t *ended;      /* Name -> the revision whose rollout has ended well. */
    json_t *taken_back; /* Name -> "revision 3 failed; rolled back to revision 2". */
    json_t *restored;   /* The names of those whose rollback has ended well, as keys. */
    struct strlist advice;
    struct failure_log log;
    uint64_t next_look_ms;
    bool is_quiet; /* The caller reports the successes. */
    bool is_interrupted;
    int code;
};

void rollout_follower_init(struct rollout_follower *f, struct ctl *ctl, enum rollout_kind kind);
void rollout_follower_done(struct rollout_follower *f);

/* Returns an enum ctl_exit: CTL_EXIT_DONE if all instances are healthy with the revisions in 'goals'. */
int rollout_follow(struct rollout_follower *f);

/* Prints the commands that deal with the failures so far. They are the last lines of a command. */
void rollout_print_advice(const struct rollout_follower *f);

/* Like wait_for_units(), but looks at the rollouts meanwhile. Reports each failure with its journal. */
int rollout_follow_beside(struct rollout_follower *f, enum wait_for what, const struct strlist *units);

/* Combines two exit statuses. The higher one counts, but a silent machine does not hide a failure. */
int rollout_worse_status(int a, int b);
