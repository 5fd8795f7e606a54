/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/overview/survey.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hash_free.h"
#include "fleetd/api/monitoring/instances.h"
#include "fleetd/scheduler/copy_state.h"
#include "raftstore/registry/applications.h"
#include "units/name.h"

static const char *const words[CONDITION_COUNT] = {
    [CONDITION_FAILED] = "failed",   [CONDITION_FLAPPING] = "flapping", [CONDITION_UNPLACED] = "unplaced",
    [CONDITION_STUCK] = "stuck",     [CONDITION_UNKNOWN] = "unknown",   [CONDITION_WAITING] = "waiting",
    [CONDITION_RUNNING] = "running", [CONDITION_ACTIVE] = "active",     [CONDITION_FINISHED] = "finished",
    [CONDITION_LOADED] = "loaded",   [CONDITION_INACTIVE] = "inactive",
};

const char *condition_to_string(enum condition condition)
{
    return words[condition];
}

int condition_from_string(const char *word)
{
    return STR_INDEX(words, word);
}

static struct survey_row *row_of(struct unit_survey *survey, const char *unit)
{
    _cleanup_(freep) char *name = unit_name_is_instance(unit) ? unit_name_template(unit) : xstrdup(unit);
    struct survey_row *row;

    HASH_FIND_STR(survey->rows, name, row);
    if (row == NULL) {
        row = NEW0(struct survey_row);
        row->name = TAKE_PTR(name);
        row->condition = CONDITION_INACTIVE;
        HASH_ADD_KEYPTR(hh, survey->rows, row->name, strlen(row->name), row);
    }
    return row;
}

const size_t *unit_survey_counts_on(const struct unit_survey *survey, const char *machine_id)
{
    static const size_t none[CONDITION_COUNT];

    return name_map_get(&survey->machines, machine_id) ?: none;
}

static void count_on_machine(struct unit_survey *survey, const struct survey_instance *instance)
{
    size_t *counts =
        name_map_ensure(&survey->machines, instance->machine_id, CONDITION_COUNT * sizeof *counts);

    counts[instance->condition]++;
}

/* NULL: the unit has no application. */
static struct application_summary *summary_of(struct unit_survey *survey, const struct registry *registry,
                                              const char *unit)
{
    char id[REGISTRY_SET_KEY_SIZE];

    registry_application_of(registry, unit, id);
    return id[0] != '\0' ? NAME_MAP_ENSURE(&survey->applications, id, struct application_summary) : NULL;
}

static void count_in_application(struct application_summary *summary, const struct scheduler *scheduler,
                                 const struct registry_unit *unit, const struct survey_instance *instance)
{
    const char *fault =
        instance->condition == CONDITION_ACTIVE
            ? copy_serving_fault(scheduler_report(scheduler, instance->machine_id, unit->name))
            : NULL;

    /* An application is not running while one of its units does not serve. */
    application_summary_add(summary, unit, fault != NULL ? CONDITION_STUCK : instance->condition,
                            fault ?: instance->reason);
    summary->wanted += instance->is_wanted;
    summary->active += instance->is_active;
}

/* 'machine_id': as for scheduler_condition(). */
static void add_instance(struct survey_row *row, const struct scheduler *scheduler,
                         const struct registry_unit *unit, const char *machine_id)
{
    const char *where = machine_id[0] != '\0' ? machine_id : unit->target;
    const struct scheduler_report *report = scheduler_report(scheduler, where, unit->name);
    struct survey_instance instance = {.name = xstrdup(unit->name)};

    snprintf(instance.machine_id, sizeof instance.machine_id, "%s", where);
    instance.condition = scheduler_condition(scheduler, unit, machine_id, &instance.reason);
    instance.is_wanted = instance_is_wanted(scheduler, unit, where);
    instance.is_active = instance.is_wanted && instance_is_active(scheduler, unit, where);
    instance.restarts = report != NULL ? report->restarts : 0;
    GROW(row->instances, row->capacity, row->count + 1);
    row->instances[row->count++] = instance;
}

/* Returns its cost, in instances. */
static size_t add_unit(struct unit_survey *survey, const struct registry *registry,
                       const struct scheduler *scheduler, const struct registry_unit *unit)
{
    struct survey_row *row = row_of(survey, unit->name);
    struct application_summary *summary = summary_of(survey, registry, unit->name);
    const size_t before = row->count;
    size_t count = 0;
    const struct registry_machine *const *machines =
        unit->requirements->global ? registry_machines(registry, &count) : NULL;

    if (unit_name_is_template(unit->name)) {
        row->condition = scheduler_condition(scheduler, unit, "", &row->reason);
        if (summary != NULL)
            application_summary_add(summary, unit, row->condition, row->reason);
        return 1;
    }
    for (size_t i = 0; i < count; i++)
        if (scheduler_machine_state(scheduler, machines[i]->id) != MACHINE_LOST &&
            scheduler_machine_wants(scheduler, machines[i]->id, unit))
            add_instance(row, scheduler, unit, machines[i]->id);
    if (row->count == before)
        add_instance(row, scheduler, unit, "");
    for (size_t i = before; i < row->count; i++)
        count_on_machine(survey, &row->instances[i]);
    for (size_t i = before; i < row->count && summary != NULL; i++)
        count_in_application(summary, scheduler, unit, &row->instances[i]);
    /* The status of a unit without a machine may look at every machine. */
    return count > 0 || (unit->target[0] == '\0' && unit->desired != UNIT_STATE_INACTIVE)
               ? 1 + registry_machine_count(registry)
               : 1;
}

bool unit_survey_step(struct unit_survey *survey, const struct registry *registry,
                      const struct scheduler *scheduler)
{
    struct ordered_cursor at = registry_index_seek(registry, INDEX_ALL, "", survey->next);
    const struct registry_unit *unit;

    for (size_t cost = 0; (unit = ordered_next_pointer(&at)) != NULL && cost < SURVEY_SLICE;)
        cost += add_unit(survey, registry, scheduler, unit);
    free(survey->next);
    survey->next = unit != NULL ? xstrdup(unit->name) : NULL;
    if (unit != NULL)
        return false;
    NAME_MAP_FOREACH (struct application_summary, summary, &survey->applications)
        application_summary_finish(summary, registry, name_map_name(summary));
    return true;
}

struct unit_survey *unit_survey_application(const struct registry *registry,
                                            const struct scheduler *scheduler, const char *id)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    struct unit_survey *survey = NEW0(struct unit_survey);

    registry_application_add_units(registry, id, &names);
    for (size_t i = 0; i < names.count; i++)
        add_unit(survey, registry, scheduler, registry_unit(registry, names.items[i]));
    application_summary_finish(name_map_get(&survey->applications, id), registry, id);
    return survey;
}

struct unit_survey *unit_survey_new(void)
{
    struct unit_survey *survey = NEW0(struct unit_survey);

    survey->next = xstrdup("");
    return survey;
}

static void row_free(struct survey_row *row)
{
    for (size_t i = 0; i < row->count; i++) {
        free(row->instances[i].name);
        free(row->instances[i].reason);
    }
    free(row->instances);
    free(row->name);
    free(row->reason);
    free(row);
}

void unit_survey_free(struct unit_survey *survey)
{
    if (survey == NULL)
        return;
    HASH_FREE_ALL(survey->rows, row_free);
    name_map_done(&survey->machines, NULL);
    name_map_done(&survey->applications, application_summary_done);
    free(survey->next);
    free(survey);
}
