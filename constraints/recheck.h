/* SPDX-License-Identifier: Apache-2.0 */
/* Which of the rules for placing a unit apply again when it gets new content. */
#pragma once

#include "units/requirements.h"

struct plan_recheck {
    bool room;    /* It reserves more. */
    bool rules;   /* It has a Conflicts=, MaxPer= or GatherBy= that is new or stricter. */
    bool devices; /* It has a further device. */
    const struct requirements *ports_before; /* 'before', if it has a port besides those there; or NULL. */
};

struct plan_recheck plan_recheck_for(const struct requirements *before, const struct requirements *after);

static inline bool plan_rechecks(struct plan_recheck recheck)
{
    return recheck.room || recheck.rules || recheck.devices || recheck.ports_before != NULL;
}
