/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the cluster as it would be with other units, for a refusal, a dry run or a warning. Pure. */
#pragma once

#include "constraints/kept/kept_plan.h"

struct forecast_unit {
    char *name;                        /* The facts need not have it. */
    struct requirements *requirements; /* NULL: the unit is destroyed. */
    enum unit_state desired;
    bool rechecks;    /* With stricter rules, the unit must fit its machine again, as in a rollout. */
    bool is_in_haste; /* With 'rechecks': see plan_recheck_in_haste(). */
    bool leaves_home; /* No data binds the unit to a machine any more. */
};

struct forecast { /* {0} is an empty one. */
    struct forecast_unit *units;
    size_t count, capacity;
    struct plan_unit *all_units; /* Those of 'facts'. */
    struct plan_facts facts;
    struct plan *plan;
    struct kept_plan *kept; /* While 'plan' is a trial of it. */
};

/* The unit will have this file and state; without a file, it will not exist. Each name is added once. The
 * result is borrowed until the next unit is added. */
struct forecast_unit *forecast_add(struct forecast *forecast, const char *name, const struct unit_file *file,
                                   enum unit_state desired);

/* Adds an instance with the requirements of the previous one (instances_are_alike()). */
struct forecast_unit *forecast_add_alike(struct forecast *forecast, const char *name,
                                         enum unit_state desired);

/* The unit's facts after the change, for every trial of the plan. 'now' NULL: the unit is new. */
struct plan_unit forecast_facts(const struct forecast_unit *change, const struct plan_unit *now);

/* Makes the plan, once, after all units are added. What 'now' points to is borrowed until forecast_done(). */
void forecast_run(struct forecast *forecast, const struct plan_facts *now);

/* The same as a trial, which costs only as much as changes. The trial is complete if 'kept' is. 'kept' must
 * not be used until forecast_end() or forecast_done(). */
void forecast_try(struct forecast *forecast, struct kept_plan *kept);
/* From now on, only the changes of the plan may be read. */
void forecast_end(struct forecast *forecast);

/* Why the unit would find no machine. NULL: it would, or would wait for its turn, or is global. The caller
 * owns the text.
 */
char *forecast_why_unplaced(const struct forecast *forecast, const struct forecast_unit *unit);

void forecast_done(struct forecast *forecast);
