/* SPDX-License-Identifier: Apache-2.0 */
/* Whether the units of a mirror may start on its copy, and what that would lose (docs/design/mirrors.md). The
 * failover, its forecast and its problem all have this one verdict. */
#pragma once

#include "fleetd/scheduler/scheduler.h"
#include "raftstore/registry/move/moves.h"

enum failover_verdict {
    FAILOVER_POSSIBLE,
    FAILOVER_SOON, /* Only time has to pass, or a machine has to reply. */
    FAILOVER_BLOCKED,
};

/* failover.c has a row for each. */
enum failover_obstacle {
    FAILOVER_OBSTACLE_NONE,
    FAILOVER_OBSTACLE_WAIT,
    FAILOVER_OBSTACLE_VOTERS,   /* The home has no vote at present, and the cluster can spare no voter. */
    FAILOVER_OBSTACLE_UNWANTED, /* The units have no FailoverMaxLossSec=, or are stopped. */
    FAILOVER_OBSTACLE_HOME,     /* It runs the units, or is awaited. */
    FAILOVER_OBSTACLE_LEADER,
    FAILOVER_OBSTACLE_WRITER,
    FAILOVER_OBSTACLE_UNFIT_WRITER, /* No restart can give that unit a lease. */
    FAILOVER_OBSTACLE_MIRROR,
    FAILOVER_OBSTACLE_LOSS,
    FAILOVER_OBSTACLE_UPDATE, /* Its application is being updated in one stop. */
    FAILOVER_OBSTACLE_MIGRATION,
};

struct failover {
    enum failover_verdict verdict;
    enum failover_obstacle obstacle; /* The first one with that verdict. */
    struct err why;
    const char *writer; /* Of FAILOVER_OBSTACLE_WRITER. Borrowed. */
    struct err warning; /* What else a person must know of the copy; or "". */
    uint64_t loss_ms;   /* The copy lacks the writes of at most this time; or MOVE_LOSS_UNKNOWN. */
    bool is_complete;   /* It surely lacks no directory or migration from before the outage. */
    uint64_t due_ms;    /* When the verdict changes by time alone; UINT64_MAX: never. */
};

/* Judges the present group of 'unit', which may have split from the mirror's; NULL: that of mirror_owner().
 * 'by_user': a person accepts any loss. 'mirror' may be NULL. */
struct failover failover_judge(const struct scheduler *scheduler, const struct registry_move *mirror,
                               const char *unit, bool by_user);
/* The leader's verdict if the home were cut off now, or has failed already. */
struct failover failover_forecast(const struct scheduler *scheduler, const struct registry_move *mirror);

/* Whether the home is silent, or cannot run the units because of its data. */
bool failover_is_needed(const struct scheduler *scheduler, const struct registry_move *mirror);

/* After this time, the obstacle of a forecast is a problem; 0: never. */
uint64_t failover_grace_ms(const struct failover *failover);
/* The command that removes the obstacle, or shows more of it. The caller owns the text. */
char *failover_advice(const struct failover *failover, const char *unit);

/* How long a unit with this stop time may go on writing after its machine was cut off. */
uint64_t failover_run_on_ms(const struct scheduler *scheduler, uint64_t stop_ms);
