/* SPDX-License-Identifier: Apache-2.0 */
/* GET /data: the data of the sticky units, for programs that save and restore it. */
#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include "base/cleanup.h"
#include "base/hex.h"
#include "fleetd/api/applications/needed_by.h"
#include "fleetd/api/routes.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/move/moves.h"
#include "raftstore/registry/restore_points/points.h"

#define TARGETS_MAX 32u

/* The paths that the unit writes outside of its state directories and volumes. */
static json_t *paths_json(const struct state_rules *state)
{
    json_t *paths = json_array();

    for (size_t i = 0; i < state->written.count; i++)
        if (!state_is_within_any(state->written.items[i], &state->directories))
            json_array_append_new(paths, http_json_text(state->written.items[i]));
    return paths;
}

static json_t *group_json(const struct registry *registry, const struct registry_home *home)
{
    _cleanup_(move_group_done) struct move_group group = {0};

    move_group_find_writers(registry, home, &group);
    return json_pack("{s:o, s:o, s:I}", "units", http_json_texts(&group.units), "directories",
                     http_json_texts(&group.directories), "requiredCount", (json_int_t)group.required_count);
}

/* The restores whose replaced data is still kept. */
static json_t *restores_json(const struct registry *registry, const char *unit)
{
    json_t *restores = json_array();

    for (const struct registry_move *move = registry_past_moves(registry); move != NULL; move = move->next)
        if (move->kind == MOVE_RESTORE && strlist_has(&move->group.units, unit))
            json_array_append_new(restores, json_pack("{s:I, s:o}", "id", (json_int_t)move->restore_id,
                                                      "machineID", http_json_text(move_keeper(move))));
    return restores;
}

/* Machines that could be the unit's next home. */
static json_t *targets_json(const struct api_request *request, const struct registry_unit *unit)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);
    json_t *targets = json_array();

    for (size_t i = 0; i < count && json_array_size(targets) < TARGETS_MAX; i++) {
        _cleanup_(freep) char *refusal =
            scheduler_move_refusal(api_scheduler(request), unit, machines[i]->id);

        if (refusal == NULL)
            json_array_append_new(targets, json_string(machines[i]->id));
    }
    return targets;
}

/* 'directory' is that of the unit's application, or NULL. */
static json_t *home_json(const struct registry *registry, const struct registry_home *home,
                         const char *directory)
{
    json_t *json = json_object();

    http_json_set_text(json, "name", home->unit);
    http_json_set_text_or_empty(json, "application", application_name(directory ?: ""));
    http_json_set_text(json, "machineID", home->machine_id);
    http_json_set_text_or_empty(json, "hostname", registry_home_name(registry, home));
    return json;
}

/* Each stop for an update or a return changes "updateMark". So a program can tell whether its copy may have
 * half of one. */
static void set_update(json_t *json, const struct registry *registry, const char *unit)
{
    const uint64_t set = registry_application_member(registry, unit)->set;
    _cleanup_(strbuf_done) struct strbuf mark = {0};

    for (const struct registry_point *point = registry_points(registry); point != NULL; point = point->next)
        if (point->set == set)
            strbuf_addf(&mark, "%" PRIu64 ".%u.%u;", point->id, point->phase, point->outcome);
    http_json_set_text(json, "updateMark", mark.text);
    http_json_set_if_true(json, "updating", registry_open_point(registry, set) != NULL);
}

static json_t *data_json(const struct registry *registry, const struct registry_unit *unit,
                         const struct registry_home *home)
{
    const struct state_rules *state = &unit->requirements->state;
    _cleanup_(unit_file_freep) struct unit_file *file = registry_content_parse(unit->content);
    char application[REGISTRY_SET_KEY_SIZE];
    json_t *json;

    registry_application_of(registry, unit->name, application);
    json = home_json(registry, home, registry_application_directory(registry, application));
    json_object_set_new(json, "directories", http_json_texts(&state->directories));
    json_object_set_new(json, "paths", paths_json(state));
    json_object_set_new(json, "hasUnknown",
                        json_boolean(state->has_unnamed || state->written.count == 0 ||
                                     state_find_fleet_directory(&state->directories) != NULL));
    json_object_set_new(json, "dynamicUser",
                        json_boolean(xfleet_is_true(unit_file_last(file, "Service", "DynamicUser"))));
    json_object_set_new(json, "replicated", json_boolean(state->is_replicated));
    json_object_set_new(json, "group", group_json(registry, home));
    set_update(json, registry, unit->name);
    return json;
}

/* Only the home is left of a destroyed unit. */
static json_t *kept_json(const struct registry *registry, const struct registry_home *home)
{
    const struct strlist *names = home->data.count > 0 ? &home->data : &home->directories;
    json_t *json = home_json(registry, home, home->left_by), *directories = json_array(),
           *paths = json_array();

    http_json_set_text(json, "applicationDirectory", application_directory(home->left_by));
    for (size_t i = 0; i < names->count; i++)
        json_array_append_new(names->items[i][0] == '/' ? paths : directories,
                              http_json_text(names->items[i]));
    json_object_update_new(json, json_pack("{s:b, s:o, s:o, s:b, s:b, s:{s:[], s:[], s:i}}", "destroyed",
                                           true, "directories", directories, "paths", paths, "hasUnknown",
                                           names->count == 0, "dynamicUser", false, "group", "units",
                                           "directories", "requiredCount", 0));
    return json;
}

int api_data_get(struct api_request *request, struct err *err)
{
    const struct registry *registry = api_registry(request);
    const bool is_unit = request->caller.unit[0] != '\0' && request->via != NULL;
    const bool with_destroyed = streq(api_query(request, "destroyed"), "yes");
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(dependents_search_done) struct dependents_search search = {.registry = registry};
    char cluster[2 * CLUSTER_ID_SIZE + 1];
    struct api_page page;
    json_t *json;

    if (api_request_page(request, &page, err) < 0)
        return -EINVAL;
    for (const struct registry_home *home = registry_first_home(registry); home != NULL;
         home = registry_next_home(registry, home))
        if (!is_unit || streq(home->machine_id, request->via))
            strlist_add(&names, home->unit);
    strlist_sort(&names);
    for (size_t i = 0; i < names.count && !page.full; i++) {
        const struct registry_unit *unit = registry_unit(registry, names.items[i]);
        const struct registry_home *home = unit != NULL ? registry_home_of(registry, unit)
                                                        : registry_recorded_home(registry, names.items[i]);

        if (unit == NULL && (!with_destroyed || home->stage == HOME_EMPTY))
            continue;
        if (home == NULL || !api_page_wants(&page, home->unit))
            continue;
        json = unit != NULL ? data_json(registry, unit, home) : kept_json(registry, home);
        if (unit != NULL && !is_unit) {
            json_object_set_new(json, "targets", targets_json(request, unit));
            http_json_set_array(json, "restores", restores_json(registry, unit->name));
            needed_by_set(json, registry, dependents_of(&search, unit->name));
        }
        api_page_add(&page, json);
    }
    json = api_page_end(&page, "data");
    id_to_hex(registry_cluster_id(registry), CLUSTER_ID_SIZE, cluster);
    http_json_set_text(json, "clusterID", cluster);
    return api_answer_json(request, json);
}
