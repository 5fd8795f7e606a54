/* SPDX-License-Identifier: Apache-2.0 */
/* The goals of a command that has changed something. The command collects them, and waits once: with one
 * --deadline, and one exit status. */
#pragma once

#include "fleetctl/releases/summary.h"
#include "fleetctl/restore_points/follow.h"
#include "fleetctl/wait/board.h"
#include "fleetctl/wait/outside.h"
#include "fleetctl/wait/rollout.h"
#include "fleetctl/wait/unit_warnings.h"

/* In the order of waiting. The cluster works on all of them at once. */
enum goal_kind {
    GOAL_STARTED, /* The unit starts without a rollout. */
    GOAL_DESTROYED,
    GOAL_MOVED,      /* The unit leaves its machine. */
    GOAL_ROLLED_OUT, /* For goals_add_rollout(). */
    GOAL_SUCCEEDED,  /* The cluster destroys the unit when those rollouts have ended well. */
    GOAL_DEPENDENT,  /* systemd restarts the unit together with that of a rollout. */
    GOAL_RESTARTED,  /* The command has waited for its restart already. */
    GOAL_PREPARED,   /* The unit is only loaded, but its preparation can fail. */
    GOAL_PROBED,     /* Its machines have probed its ports, and its warnings are printed. */
    GOAL_MIRRORED,   /* Its mirror has a first copy. */
    GOAL_ENTRY,      /* It is a new proxy, and this computer tries its hosts from outside. */
    GOAL_PUBLISHED,  /* The proxies serve its URLs. All URLs that the other goals affect are compared, too. */
    GOAL_KIND_COUNT,
};

struct goals {
    struct ctl *ctl;
    struct strlist units[GOAL_KIND_COUNT];
    struct strlist updated;        /* Those of GOAL_ROLLED_OUT that have an earlier revision. */
    struct point_followers points; /* They come before all other goals. */
    struct rollout_follower rollouts;
    struct unit_places places;
    struct board board;
    struct release_summaries summaries; /* The applications that the command ends with. */
    bool urls_must_serve;               /* A URL that has never served is a failure, too. */
    struct outside outside;
    bool opens_ports; /* The command does so after the wait, and then calls outside_look() itself. */
};

/* Begins the command's --deadline. */
void goals_init(struct goals *goals, struct ctl *ctl, enum rollout_kind kind);
void goals_done(struct goals *goals);

void goals_add(struct goals *goals, enum goal_kind kind, const char *unit);
void goals_add_rollout(struct goals *goals, const char *unit, json_int_t revision);

/* Waits for the goals, and reports each outcome, and then each summary. With --no-block it only prints the
 * URLs. 'code' is the command's enum ctl_exit so far. Returns the worst of it and of all goals. */
int goals_wait(struct goals *goals, int code);
