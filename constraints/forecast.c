/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/forecast.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"

static struct forecast_unit *add(struct forecast *forecast, const char *name,
                                 struct requirements *requirements, enum unit_state desired)
{
    GROW(forecast->units, forecast->capacity, forecast->count + 1);
    forecast->units[forecast->count] =
        (struct forecast_unit){.name = xstrdup(name), .requirements = requirements, .desired = desired};
    return &forecast->units[forecast->count++];
}

struct forecast_unit *forecast_add(struct forecast *forecast, const char *name, const struct unit_file *file,
                                   enum unit_state desired)
{
    return file != NULL ? add(forecast, name, requirements_new(file, name), desired)
                        : add(forecast, name, NULL, UNIT_STATE_INACTIVE);
}

struct forecast_unit *forecast_add_alike(struct forecast *forecast, const char *name, enum unit_state desired)
{
    return add(forecast, name, requirements_ref(forecast->units[forecast->count - 1].requirements), desired);
}

struct plan_unit forecast_facts(const struct forecast_unit *change, const struct plan_unit *now)
{
    struct plan_unit unit =
        now != NULL ? *now : (struct plan_unit){.name = change->name, .launch = UINT64_MAX};

    unit.desired = change->desired;
    unit.copy_count = 0;
    unit.keeps_copy = false;
    if (change->requirements == NULL)
        return unit;
    if (change->rechecks && now != NULL &&
        change->desired == UNIT_STATE_LAUNCHED) /* Others have no rollout. */
        unit.recheck = plan_recheck_for(now->requirements, change->requirements);
    if (change->is_in_haste)
        unit.recheck = plan_recheck_in_haste(unit.recheck);
    if (change->requirements->global)
        unit.target = NULL;
    if (change->leaves_home)
        unit.bound_to = NULL;
    unit.requirements = change->requirements;
    unit.awaits = NULL;
    return unit;
}

static int compare_units(const void *a, const void *b)
{
    return strcmp(((const struct plan_unit *)a)->name, ((const struct plan_unit *)b)->name);
}

void forecast_run(struct forecast *forecast, const struct plan_facts *now)
{
    struct plan_unit *units = xcalloc(now->unit_count + forecast->count + 1, sizeof *units);
    size_t count = now->unit_count;

    for (size_t i = 0; i < count; i++)
        units[i] = now->units[i];
    qsort(units, count, sizeof *units, compare_units);
    for (size_t i = 0; i < forecast->count; i++) {
        const struct forecast_unit *change = &forecast->units[i];
        struct plan_unit *unit = bsearch(&(struct plan_unit){.name = change->name}, units, now->unit_count,
                                         sizeof *units, compare_units);

        if (unit != NULL)
            *unit = forecast_facts(change, unit);
        else if (change->requirements != NULL)
            units[count++] = forecast_facts(change, NULL);
    }
    forecast->facts = *now;
    forecast->facts.units = forecast->all_units = units;
    forecast->facts.unit_count = count;
    forecast->plan = plan_new(&forecast->facts);
}

void forecast_try(struct forecast *forecast, struct kept_plan *kept)
{
    forecast->facts.units = forecast->all_units = xcalloc(forecast->count, sizeof *forecast->all_units);
    for (size_t i = 0; i < forecast->count; i++) {
        const struct forecast_unit *change = &forecast->units[i];
        const struct plan_unit *now = kept_plan_unit(kept, change->name);

        if (now != NULL || change->requirements != NULL)
            forecast->all_units[forecast->facts.unit_count++] = forecast_facts(change, now);
    }
    forecast->kept = kept;
    forecast->plan = kept_plan_begin_trial(kept, &forecast->facts);
}

void forecast_end(struct forecast *forecast)
{
    if (forecast->kept != NULL)
        kept_plan_end_trial(TAKE_PTR(forecast->kept), forecast->plan);
}

char *forecast_why_unplaced(const struct forecast *forecast, const struct forecast_unit *unit)
{
    const struct plan_pending *pending = plan_find_pending(forecast->plan, unit->name);

    if (pending == NULL || pending->comes || unit->requirements->global ||
        unit->requirements->placement.scheduler != NULL)
        return NULL;
    return xstrdup(pending->reason);
}

void forecast_done(struct forecast *forecast)
{
    forecast_end(forecast);
    plan_free(forecast->plan);
    free(forecast->all_units);
    for (size_t i = 0; i < forecast->count; i++) {
        free(forecast->units[i].name);
        requirements_free(forecast->units[i].requirements);
    }
    free(forecast->units);
    *forecast = (struct forecast){0};
}
