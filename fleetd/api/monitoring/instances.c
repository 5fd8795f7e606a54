/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/monitoring/instances.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "units/name.h"

/* The units are sorted by name, so the templates of one prefix, which differ in their types, are the last
 * rows. */
static struct instance_count *row_of(struct instance_counts *counts, const char *unit)
{
    char *name = unit_name_is_instance(unit) ? unit_name_template(unit) : xstrdup(unit);
    const char *at = strchr(name, '@');

    for (size_t i = counts->count;
         at != NULL && i-- > 0 && strncmp(counts->items[i].name, name, (size_t)(at - name) + 1) == 0;)
        if (streq(counts->items[i].name, name)) {
            free(name);
            return &counts->items[i];
        }
    GROW(counts->items, counts->capacity, counts->count + 1);
    counts->items[counts->count] = (struct instance_count){.name = name};
    return &counts->items[counts->count++];
}

/* The last reports of a missing machine are outdated. */
static bool is_active_on(const struct scheduler *scheduler, const struct registry_unit *unit,
                         const char *machine_id)
{
    const struct scheduler_report *report = scheduler_report(scheduler, machine_id, unit->name);

    if (report == NULL || scheduler_machine_state(scheduler, machine_id) == MACHINE_MISSING)
        return false;
    return copy_serves(report) || (unit->requirements->job.ends && copy_phase(report) == PHASE_STOPPED &&
                                   copy_result(report) == JOB_RESULT_DONE);
}

bool instance_is_wanted(const struct scheduler *scheduler, const struct registry_unit *unit,
                        const char *machine_id)
{
    const struct scheduler_report *report;

    if (unit->requirements->job.run_once || unit->desired != UNIT_STATE_LAUNCHED)
        return false;
    if (!unit->requirements->global)
        return true;
    report = scheduler_report(scheduler, machine_id, unit->name);
    return machine_id[0] != '\0' && scheduler_machine_state(scheduler, machine_id) != MACHINE_LOST &&
           (report == NULL || report->skipped[0] == '\0') &&
           scheduler_machine_wants(scheduler, machine_id, unit);
}

/* During a move or an update, the old copy may be the active one. */
bool instance_is_active(const struct scheduler *scheduler, const struct registry_unit *unit,
                        const char *machine_id)
{
    if (is_active_on(scheduler, unit, machine_id))
        return true;
    if (unit->requirements->global)
        return false;
    for (const struct registry_copy *copy = registry_first_previous(unit); copy != NULL;
         copy = registry_next_copy(copy))
        if (is_active_on(scheduler, unit, copy->machine_id))
            return true;
    return false;
}

static void count_on(const struct scheduler *scheduler, const struct registry_unit *unit,
                     const char *machine_id, struct instance_count *row)
{
    if (!instance_is_wanted(scheduler, unit, machine_id))
        return;
    row->wanted++;
    row->active += instance_is_active(scheduler, unit, machine_id);
}

static void count_global(const struct registry *registry, const struct scheduler *scheduler,
                         const struct registry_unit *unit, struct instance_count *row)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);

    for (size_t i = 0; i < count; i++)
        count_on(scheduler, unit, machines[i]->id, row);
}

void instance_counts_make(const struct registry *registry, const struct scheduler *scheduler,
                          struct instance_counts *ret)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(registry, &count);

    for (size_t i = 0; i < count; i++) {
        struct instance_count *row =
            units[i]->requirements->job.run_once ? NULL : row_of(ret, units[i]->name);

        if (row == NULL || units[i]->desired != UNIT_STATE_LAUNCHED)
            continue;
        if (units[i]->requirements->global)
            count_global(registry, scheduler, units[i], row);
        else
            count_on(scheduler, units[i], units[i]->target, row);
    }
}

void instance_counts_done(struct instance_counts *counts)
{
    for (size_t i = 0; i < counts->count; i++)
        free(counts->items[i].name);
    free(counts->items);
    *counts = (struct instance_counts){0};
}
