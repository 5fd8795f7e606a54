/* SPDX-License-Identifier: Apache-2.0 */
/* The rules about the instances of a template in relation to each other: MaxPer=, SpreadBy= and GatherBy=,
 * and Prefer=. They are those of the unit that is being placed. Only instances that are placed count: during
 * a rollout not the old copies that will stop. Internal to constraints/. */
#pragma once

#include "constraints/planner_state.h"

/* Reads the rules of the unit. The other functions are about this unit. */
void spread_begin(struct planner *p, uint32_t unit);

/* FIT_YES, FIT_MAX_PER or FIT_GATHER_BY. */
enum fit spread_fit(const struct planner *p, uint32_t machine);

/* Whether that is FIT_YES but for a MaxPer=machine=. Then it is for all machines with the same values. */
bool spread_fits_values(const struct planner *p, uint32_t machine);

/* GatherBy= names a key, and no other instance is placed: from now on, only machines with this value fit.
 * 'index' is that of the key. */
void spread_gather(struct planner *p, size_t index, uint32_t value);

/* For a machine with FIT_MAX_PER: whether it fits as soon as other instances have ended. */
bool spread_may_fit(const struct planner *p, uint32_t machine);

/* The number of keys in Prefer= whose value the machine does not have. */
uint32_t spread_unmet(const struct planner *p, uint32_t machine);

/* How many other instances have this value. */
static inline uint32_t spread_others(const struct planner *p, const struct domain *domain, uint32_t value)
{
    const uint32_t own = p->places[p->spread.unit].machine;

    return domain->instances[value] - (own != NONE && domain->value_of[own] == value);
}

/* With UpdateOrder=start-first every instance leaves its machine, and its value if that has no other machine.
 * So only updated instances count. Among equal values, the one that most instances are yet to leave comes
 * first: the last of those could not take it. Lower is better. */
uint32_t spread_rank_in_rollout(const struct spread_key *key, uint32_t value);

/* How many other instances have the machine's value of a key of SpreadBy=. A machine without the key comes
 * after all others. */
static inline uint32_t spread_instances(const struct planner *p, size_t index, uint32_t machine)
{
    const struct domain *domain = p->spread.spread[index].domain;
    const uint32_t value = domain->value_of[machine];

    if (value == 0)
        return UINT32_MAX;
    return p->spread.starts_first ? spread_rank_in_rollout(&p->spread.spread[index], value)
                                  : spread_others(p, domain, value);
}

/* How many other instances are on the machine. */
static inline uint32_t spread_twins(const struct planner *p, uint32_t machine)
{
    return spread_others(p, p->spread.machines, p->spread.machines->value_of[machine]);
}

/* spread_rank_in_rollout() for the machine itself. One without instances comes first, unless an updated
 * instance had to share the machine that this one leaves: then the last instance will need the empty one. */
uint32_t spread_twins_in_rollout(const struct planner *p, uint32_t machine);

/* Appends why the machine does not fit. */
void spread_explain(const struct planner *p, uint32_t machine, enum fit fit, struct strbuf *why);
