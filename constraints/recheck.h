/* SPDX-License-Identifier: Apache-2.0 */
/* Which of the rules for placing a unit apply again when it gets new content. */
#pragma once

#include "units/requirements.h"

struct plan_recheck {
    bool room;  /* It reserves more. */
    bool rules; /* It has a Conflicts=, MaxPer= or GatherBy= that is new or stricter. */
    const struct service_rules
        *old_ports; /* It has a port besides these; NULL: no. Borrowed from 'before'. */
};

struct plan_recheck plan_recheck_for(const struct requirements *before, const struct requirements *after);

static inline bool plan_rechecks(struct plan_recheck recheck)
{
    return recheck.room || recheck.rules || recheck.old_ports != NULL;
}
