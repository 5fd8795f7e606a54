/* SPDX-License-Identifier: Apache-2.0 */
/* The most that any machine offers a class of waiting units (waiting.h). A class that wakes up then looks
 * only at the machines that have changed since. Otherwise each class would need a ranking (ranking.h), and a
 * new ranking looks at all machines. Internal to constraints/. */
#pragma once

#include "constraints/planner_state.h"

enum prospect_level {
    PROSPECT_ROOM,      /* A machine may have room. This is never wrong. */
    PROSPECT_FULL,      /* None has room now. */
    PROSPECT_TOO_SMALL, /* None has room when its jobs have ended. */
    PROSPECT_NONE,      /* None takes new units and has the metadata. */
};

/* {0} is one about which nothing is known. */
struct prospect {
    enum prospect_level level;
    uint64_t seen; /* The planner's 'touched_count' when the level was true. */
};

/* Brings the prospect of this unit's class up to date, and returns its level. */
enum prospect_level prospect_update(struct planner *p, uint32_t unit, struct prospect *prospect);

/* Looks at all machines. */
struct prospect prospect_measure(struct planner *p, uint32_t unit);
