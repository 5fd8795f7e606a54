/* SPDX-License-Identifier: Apache-2.0 */
/* The units of /overview: the survey's rows that a view chooses, worst first, and the instances of one. */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"
#include "fleetd/api/images/digests.h"
#include "fleetd/api/labels.h"
#include "fleetd/api/overview/view.h"
#include "fleetd/api/units/rollouts.h"
#include "fleetd/http/json.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/machine_names.h"
#include "units/name.h"

#define DESCRIPTION_MAX 256u

/* The sums over those instances of a row that the view chooses. */
struct tally {
    enum condition condition;            /* The worst one; CONDITION_COUNT: the view leaves the row out. */
    const struct survey_instance *worst; /* NULL: the condition is the template's own. */
    const struct survey_instance *first;
    size_t count, counts[CONDITION_COUNT], wanted, active, restarts;
};

/* 'name' is the row's own, or that of one of its instances. */
static bool chooses(const struct overview_view *view, const struct survey_row *row, const char *name,
                    const char *machine_id)
{
    return (view->unit[0] == '\0' || streq(view->unit, row->name) || streq(view->unit, name)) &&
           (view->machine_id[0] == '\0' || streq(view->machine_id, machine_id)) &&
           (view->application_id[0] == '\0' ||
            registry_application_has(api_registry(view->request), view->application_id, name)) &&
           (view->pattern[0] == '\0' || overview_matches(view, name) || overview_matches(view, row->name)) &&
           (view->labels.count == 0 ||
            api_labels_fit(&view->labels, registry_unit(api_registry(view->request), name)));
}

static struct tally tally_of(const struct overview_view *view, const struct survey_row *row)
{
    struct tally tally = {.condition = CONDITION_COUNT};

    for (size_t i = 0; i < row->count; i++) {
        const struct survey_instance *one = &row->instances[i];

        if (!chooses(view, row, one->name, one->machine_id))
            continue;
        if (one->condition < tally.condition) {
            tally.condition = one->condition;
            tally.worst = one;
        }
        if (tally.count++ == 0)
            tally.first = one;
        tally.counts[one->condition]++;
        tally.wanted += one->is_wanted;
        tally.active += one->is_active;
        tally.restarts += one->restarts;
    }
    if (row->condition < tally.condition && unit_name_is_template(row->name) &&
        chooses(view, row, row->name, "")) {
        tally.condition = row->condition;
        tally.worst = NULL;
    }
    return tally;
}

/* ---- rows ---- */

static void set_machine(const struct overview_view *view, json_t *json, const char *machine_id)
{
    http_json_set_text(json, "machineID", machine_id);
    http_json_set_text(json, "hostname", registry_machine_name(api_registry(view->request), machine_id));
}

/* The stored text has one option on each line, and the last Description= counts. */
static void set_description(json_t *json, const struct registry_unit *unit)
{
    static const char option[] = "\nDescription=";
    _cleanup_(freep) char *line = NULL, *expanded = NULL;
    const char *value = NULL;

    for (const char *p = unit->content->text; (p = strstr(p, option)) != NULL; p = value)
        value = p + strlen(option);
    if (value == NULL)
        return;
    line = xstrndup(value, strcspn(value, "\n"));
    if (strlen(line) > DESCRIPTION_MAX)
        utf8_cut(line, DESCRIPTION_MAX);
    expanded = unit_name_is_template(unit->name) ? xstrdup(line) : unit_name_expand(unit->name, line);
    http_json_set_text(json, "description", expanded);
}

/* Sets what the registry says now. The unit may have been destroyed since the survey. */
static void set_definition(const struct overview_view *view, json_t *json, const struct registry_unit *unit)
{
    const struct registry_revision *newest = registry_newest_revision(unit);

    set_description(json, unit);
    api_image_describe(json, unit, unit->content);
    api_labels_set(json, unit);
    json_object_set_new(json, "global", json_boolean(unit->requirements->global));
    json_object_set_new(json, "job", json_boolean(unit->requirements->job.run_once));
    if (unit->replicas.desired != UNIT_STATE_INACTIVE)
        http_json_set_count(json, "replicas", unit->replicas.number_count);
    if (newest != NULL)
        http_json_set_count(json, "revision", newest->number);
    json_object_set_new(json, "canRollBack", json_boolean(registry_revision_before(unit) != NULL));
    if (api_rollout_is_open(unit))
        json_object_set_new(json, "rollout", api_rollout_json(view->request, unit));
}

static void set_application(const struct registry *registry, json_t *json, const char *unit)
{
    char id[REGISTRY_SET_KEY_SIZE];
    const char *directory;

    registry_application_of(registry, unit, id);
    directory = registry_application_directory(registry, id);
    if (directory == NULL)
        return;
    http_json_set_text(json, "application", application_name(directory));
    http_json_set_text(json, "applicationID", id);
}

static json_t *row_json(const struct overview_view *view, const struct survey_row *row)
{
    const struct registry *registry = api_registry(view->request);
    const struct tally tally = tally_of(view, row);
    const char *name = view->unit[0] != '\0' ? view->unit : row->name;
    const char *reason = tally.worst != NULL ? tally.worst->reason : row->reason;
    const struct registry_unit *unit = registry_unit(registry, name);
    json_t *json = json_object();

    http_json_set_text(json, "name", name);
    if (!streq(name, row->name))
        http_json_set_text(json, "template", row->name);
    http_json_set_text(json, "state", condition_to_string(tally.condition));
    http_json_set_text(json, "reason", reason);
    json_object_set_new(json, "instances", overview_counts_json(tally.counts));
    http_json_set_count(json, "instanceCount", tally.count);
    http_json_set_count(json, "wanted", tally.wanted);
    http_json_set_count(json, "active", tally.active);
    http_json_set_count(json, "restarts", tally.restarts);
    set_application(registry, json, unit == NULL && tally.first != NULL ? tally.first->name : name);
    if (tally.count == 1)
        set_machine(view, json, tally.first->machine_id);
    if (unit != NULL)
        set_definition(view, json, unit);
    return json;
}

/* ---- instances ---- */

static int compare_instances(const void *left, const void *right)
{
    const struct survey_instance *a = *(const struct survey_instance *const *)left;
    const struct survey_instance *b = *(const struct survey_instance *const *)right;
    const int by_name = strverscmp(a->name, b->name);

    if (a->condition != b->condition)
        return a->condition < b->condition ? -1 : 1;
    return by_name != 0 ? by_name : strcmp(a->machine_id, b->machine_id);
}

/* Adds the unit's copy on the machine, if the machine reports one. */
static void add_copy(const struct overview_view *view, const struct registry_unit *unit,
                     const char *machine_id, json_t *copies)
{
    const struct registry *registry = api_registry(view->request);
    const struct scheduler *scheduler = api_scheduler(view->request);
    const struct scheduler_report *report = scheduler_report(scheduler, machine_id, unit->name);
    const struct registry_copy *copy = registry_copy_on(unit, machine_id);
    const struct registry_revision *revision;
    json_t *json;

    if (report == NULL || scheduler_machine_state(scheduler, machine_id) == MACHINE_LOST)
        return;
    revision = registry_revision_with(registry, unit, registry_find_content(registry, unit, report->hash));
    json = json_object();
    set_machine(view, json, machine_id);
    http_json_set_text(json, "copy", copy_role_to_string(copy != NULL ? copy->role : COPY_STOPPING));
    http_json_set_text(json, "systemdActiveState", report->active_state);
    http_json_set_text(json, "systemdSubState", report->sub_state);
    http_json_set_count(json, "restarts", report->restarts);
    if (revision != NULL)
        http_json_set_count(json, "revision", revision->number);
    json_array_append_new(copies, json);
}

static json_t *instance_json(const struct overview_view *view, const struct survey_instance *instance)
{
    const struct registry_unit *unit = registry_unit(api_registry(view->request), instance->name);
    json_t *json = json_object(), *copies = json_array();

    http_json_set_text(json, "name", instance->name);
    http_json_set_text(json, "state", condition_to_string(instance->condition));
    http_json_set_text(json, "reason", instance->reason);
    set_machine(view, json, instance->machine_id);
    json_object_set_new(json, "copies", copies);
    if (unit == NULL)
        return json;
    add_copy(view, unit, instance->machine_id, copies);
    for (const struct registry_copy *copy = registry_first_previous(unit);
         copy != NULL && !unit->requirements->global; copy = registry_next_copy(copy))
        if (!streq(copy->machine_id, instance->machine_id))
            add_copy(view, unit, copy->machine_id, copies);
    return json;
}

static void list_instances(const struct overview_view *view, const struct survey_row *row,
                           struct overview_list *list)
{
    _cleanup_(freep) const struct survey_instance **chosen = xcalloc(row->count, sizeof *chosen);
    size_t count = 0;

    for (size_t i = 0; i < row->count; i++)
        if (chooses(view, row, row->instances[i].name, row->instances[i].machine_id))
            chosen[count++] = &row->instances[i];
    qsort((void *)chosen, count, sizeof *chosen, compare_instances);
    for (uint64_t i = view->offset; i < count && overview_list_has_room(list); i++)
        overview_list_add(list, instance_json(view, chosen[i]));
}

/* ---- the lists ---- */

/* 'conditions' has one for each row of the survey, and 'counts' says how often each occurs. With unit=, the
 * offset is that of the instances. */
static void list_rows(const struct overview_view *view, const struct unit_survey *survey,
                      const enum condition *conditions, const size_t *counts, json_t *json)
{
    struct overview_list rows = {.items = json_array(), .max = OVERVIEW_ROWS_MAX};
    struct overview_list instances = {.items = json_array(), .max = OVERVIEW_ROWS_MAX};
    uint64_t skipped = view->unit[0] != '\0' ? view->offset : 0;

    for (int condition = 0; condition < CONDITION_COUNT; condition++) {
        const enum condition *of_row = conditions;

        if (counts[condition] == 0 || (view->condition >= 0 && view->condition != condition))
            continue;
        for (const struct survey_row *row = survey->rows; row != NULL && overview_list_has_room(&rows);
             row = row->hh.next) {
            if ((int)*of_row++ != condition || skipped++ < view->offset)
                continue;
            overview_list_add(&rows, row_json(view, row));
            if (view->unit[0] != '\0')
                list_instances(view, row, &instances);
        }
    }
    json_object_set_new(json, "units", rows.items);
    json_object_set_new(json, "instances", instances.items);
}

void overview_add_applications(const struct overview_view *view, const struct unit_survey *survey,
                               json_t *json)
{
    struct overview_list list = {.items = json_array(), .max = OVERVIEW_ROWS_MAX};
    size_t count = 0;

    for (unsigned state = APPLICATION_STATE_COUNT; state-- > 0;)
        NAME_MAP_FOREACH (const struct application_summary, summary, &survey->applications) {
            const char *id = name_map_name(summary);
            const bool is_chosen = summary->state == state &&
                                   (view->application_id[0] == '\0' || streq(view->application_id, id));
            const char *directory =
                is_chosen ? registry_application_directory(api_registry(view->request), id) : NULL;
            json_t *item;

            count += directory != NULL;
            if (directory == NULL || !overview_list_has_room(&list))
                continue;
            item = application_summary_json(view->request, id, directory, summary);
            json_object_set_new(item, "instances", overview_counts_json(summary->counts));
            overview_list_add(&list, item);
        }
    json_object_set_new(json, "applications", list.items);
    http_json_set_count(json, "applicationCount", count);
}

void overview_add_units(const struct overview_view *view, const struct unit_survey *survey, json_t *json)
{
    _cleanup_(freep) enum condition *conditions = xcalloc(HASH_COUNT(survey->rows), sizeof *conditions);
    size_t counts[CONDITION_COUNT + 1] = {0}, count = 0, wanted = 0, active = 0;

    for (const struct survey_row *row = survey->rows; row != NULL; row = row->hh.next) {
        const struct tally tally = tally_of(view, row);

        conditions[count++] = tally.condition;
        counts[tally.condition]++;
        wanted += tally.wanted;
        active += tally.active;
    }
    count -= counts[CONDITION_COUNT];
    json_object_set_new(json, "unitStates", overview_counts_json(counts));
    http_json_set_count(json, "unitCount", count);
    http_json_set_count(json, "matching", view->condition >= 0 ? counts[view->condition] : count);
    http_json_set_count(json, "wanted", wanted);
    http_json_set_count(json, "active", active);
    if (view->lists_units)
        list_rows(view, survey, conditions, counts, json);
}
