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

/* What is left of it for a rollback, or an update of all units at once. No rule may hold those up, but
 * without its devices a unit cannot start. */
static inline struct plan_recheck plan_recheck_in_haste(struct plan_recheck recheck)
{
    return (struct plan_recheck){.devices = recheck.devices};
}

static inline bool plan_rechecks(struct plan_recheck recheck)
{
    return recheck.room || recheck.rules || recheck.devices || recheck.ports_before != NULL;
}
