/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/restore_points/points.h"

#include <inttypes.h>

#include "base/alloc.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/routes.h"
#include "fleetd/scheduler/restore_points/progress.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/replicas.h"
#include "units/name.h"

#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789:-_.\\@"

/* ---- what a releaser sees ---- */

/* A unit that has left the application may name a releaser that has never had a right to it here. */
static bool sees_unit(const struct api_request *request, const struct registry_point *point, const char *name)
{
    const struct registry_unit *member = registry_application_member(api_registry(request), name);

    return !api_is_releaser(request) ||
           (member != NULL && member->set == point->set && api_sees(request, name));
}

bool api_sees_point(const struct api_request *request, const struct registry_point *point)
{
    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units)
        if (entry->is_changed && sees_unit(request, point, name_map_name(entry)))
            return true;
    return !api_is_releaser(request);
}

static bool sees_all_units(const struct api_request *request, const struct registry_point *point)
{
    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units)
        if (!sees_unit(request, point, name_map_name(entry)))
            return false;
    return true;
}

static void add_named_units(const char *text, struct strlist *names)
{
    for (const char *at = text; *at != '\0';) {
        size_t size = strspn(at, NAME_CHARACTERS);
        _cleanup_(freep) char *word = NULL;

        while (size > 0 && strchr(":.", at[size - 1]) != NULL)
            size--;
        word = xstrndup(at, size);
        if (size > 0 && unit_name_check_stored(word, NULL) >= 0)
            strlist_add(names, word);
        at += size > 0 ? size : 1;
    }
}

/* A text may have the failures, ports and paths of any unit. So a releaser gets only those about its own. */
static const char *shown_text(const struct api_request *request, const struct registry_point *point,
                              const char *text, const char *otherwise)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    if (!api_is_releaser(request) || text[0] == '\0')
        return text;
    add_named_units(text, &names);
    for (size_t i = 0; i < names.count; i++)
        if (!sees_unit(request, point, names.items[i]))
            return otherwise;
    return names.count > 0 || sees_all_units(request, point) ? text : otherwise;
}

/* ---- one point ---- */

unsigned api_point_earlier_revision(const struct registry_point *point, const struct registry_unit *unit)
{
    const struct point_unit *entry = name_map_get(&point->units, unit->name);
    unsigned found = 0;

    for (size_t i = 0; entry != NULL && i < unit->revision_count; i++)
        if (streq(unit->revisions[i].content->hash, entry->hash) &&
            (found == 0 || unit->revisions[i].number <= entry->revision))
            found = unit->revisions[i].number;
    return found;
}

static const char *change_word(const struct point_unit *entry)
{
    if (entry->is_removed)
        return "removed";
    if (entry->hash[0] == '\0')
        return "added";
    return entry->is_changed ? "changed" : "unchanged";
}

static bool has_returned(const struct registry_point *point)
{
    return point->outcome == POINT_RETURNED || point->outcome == POINT_UNDONE;
}

static json_t *unit_json(const struct registry *registry, const struct registry_point *point,
                         const struct point_unit *entry)
{
    const struct registry_unit *unit = registry_unit(registry, name_map_name(entry));
    const struct registry_revision *newest = unit != NULL ? registry_newest_revision(unit) : NULL;
    json_t *json = json_object();

    http_json_set_text(json, "name", name_map_name(entry));
    http_json_set_text(json, "change", change_word(entry));
    if (newest == NULL)
        return json;
    http_json_set_nonzero(json, "previousRevision", api_point_earlier_revision(point, unit));
    if (entry->is_changed)
        http_json_set_count(json, "revision", entry->revision + 1);
    if (has_returned(point) && newest->number > entry->revision && newest->state != ROLLOUT_NONE &&
        registry_wanted_state(unit) == UNIT_STATE_LAUNCHED && streq(newest->content->hash, entry->hash))
        http_json_set_count(json, "returnRevision", newest->number);
    return json;
}

/* The reason of a failed trial names its instance first. */
static void set_failure(json_t *json, const struct api_request *request, const struct registry_point *point)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    const struct registry_unit *member;
    const struct point_unit *entry;

    if (point->outcome == POINT_ABORTED || point->outcome == POINT_UNPROTECTED)
        return;
    add_named_units(point->reason, &names);
    member = names.count > 0 ? registry_application_member(api_registry(request), names.items[0]) : NULL;
    entry = member != NULL ? name_map_get(&point->units, member->name) : NULL;
    if (entry == NULL || !sees_unit(request, point, names.items[0]))
        return;
    http_json_set_text(json, "failedUnit", names.items[0]);
    http_json_set_count(json, "failedRevision", entry->revision + 1);
}

/* NULL: the caller sees none of its units. */
static json_t *part_json(const struct api_request *request, const struct registry_point *point,
                         const struct registry_move *part)
{
    const struct registry_machine *machine = registry_machine(api_registry(request), part->from);
    json_t *json = json_object();

    for (size_t i = 0; i < part->group.units.count; i++)
        if (sees_unit(request, point, part->group.units.items[i]))
            http_json_add_text(json, "units", part->group.units.items[i]);
    if (json_object_size(json) == 0) {
        json_decref(json);
        return NULL;
    }
    http_json_set_text(json, "machineID", part->from);
    http_json_set_text(json, "hostname", machine != NULL ? machine->hostname : part->from);
    http_json_set_if_true(json, "replaced", part->kind == MOVE_RESTORE);
    if (!api_is_releaser(request))
        json_object_set_new(json, "directories", http_json_texts(&part->group.directories));
    return json;
}

/* After a return, the same moves have the data that it has replaced. */
static json_t *parts_json(const struct api_request *request, const struct registry_point *point)
{
    json_t *parts = json_array();

    for (const struct registry_move *move = registry_past_moves(api_registry(request)); move != NULL;
         move = move->next) {
        json_t *part = move_is_local(move) && move->restore_id == point->work_id
                           ? part_json(request, point, move)
                           : NULL;

        if (part != NULL)
            json_array_append_new(parts, part);
    }
    return parts;
}

static void set_texts(json_t *json, const struct api_request *request, const struct registry_point *point)
{
    static const char hidden[] = "only an operator can see the cause";
    const char *phase = point_phase_to_string(point->phase);

    http_json_set_text_or_empty(json, "phase", phase);
    http_json_set_text_or_empty(json, "outcome", point_outcome_to_string(point->outcome));
    http_json_set_text_or_empty(json, "reason", shown_text(request, point, point->reason, hidden));
    http_json_set_text_or_empty(json, "remark", shown_text(request, point, point->remark, hidden));
    http_json_set_text_or_empty(json, "leak", shown_text(request, point, point->leak, hidden));
    if (point->outcome == POINT_DONE && point->leak[0] != '\0')
        http_json_set_if_true(json, "leakOnHost", point_check_files(api_registry(request), point, NULL) == 0);
    http_json_set_text(json, "doubt", shown_text(request, point, point->doubt, hidden));
    if (point_is_open(point)) /* Only the leader knows more than the phase. */
        http_json_set_text(
            json, "doing",
            request->stale || api_scheduler(request) == NULL
                ? phase
                : shown_text(request, point, point_doing(api_scheduler(request), point), phase));
    if (!api_is_releaser(request))
        http_json_set_text(json, "user", point->user);
}

/* Without the lists of units and parts. */
static json_t *brief_json(const struct api_request *request, const struct registry_point *point)
{
    json_t *json = json_object();
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(point->set, id);
    http_json_set_count(json, "id", point->id);
    http_json_set_text(json, "application", id);
    http_json_set_text(json, "applicationName", point_application_name(api_registry(request), point->set));
    http_json_set_count(json, "release", point->release);
    json_object_set_new(json, "open", json_boolean(point_is_open(point)));
    json_object_set_new(json, "opened", json_boolean(point->was_opened));
    set_texts(json, request, point);
    http_json_set_count(json, "created", point->wall_ms);
    http_json_set_nonzero(json, "stopped", point->stop_wall_ms);
    http_json_set_nonzero(json, "decided", point->verdict_wall_ms);
    if (point->phase == POINT_KEPT)
        http_json_set_count(json, "expires", point->verdict_wall_ms + POINT_KEEP_MS);
    return json;
}

json_t *api_point_json(const struct api_request *request, const struct registry_point *point)
{
    json_t *json = brief_json(request, point), *units = json_array();

    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units)
        if (sees_unit(request, point, name_map_name(entry)))
            json_array_append_new(units, unit_json(api_registry(request), point, entry));
    json_object_set_new(json, "units", units);
    json_object_set_new(json, "parts", parts_json(request, point));
    set_failure(json, request, point);
    return json;
}

/* ---- in other responses ---- */

static bool was_begun_by(const struct registry *registry, const struct registry_point *point,
                         uint64_t version)
{
    const struct registry_release *release;
    const struct release_list *list;
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(point->set, id);
    list = registry_releases(registry, id);
    release = list != NULL ? release_list_find(list, point->release) : NULL;
    return release != NULL && release->id <= version && version <= release->version;
}

void api_point_describe_change(json_t *json, const struct api_request *request, const char *unit,
                               uint64_t version)
{
    const struct registry *registry = api_registry(request);
    const struct registry_point *found = registry_open_point_of(registry, unit);

    /* Only the units' rollouts are left to follow. */
    if (found != NULL && point_has_old_files(found))
        found = NULL;
    for (const struct registry_point *point = registry_points(registry); point != NULL; point = point->next)
        if (name_map_get(&point->units, unit) != NULL && was_begun_by(registry, point, version))
            found = point;
    if (found != NULL && api_sees_point(request, found))
        json_object_set_new(json, "restorePoint",
                            json_pack("{s:I, s:o}", "id", (json_int_t)found->id, "applicationName",
                                      http_json_text(point_application_name(registry, found->set))));
}

void api_point_describe_release(json_t *json, const struct api_request *request,
                                const struct registry_release *release)
{
    for (const struct registry_point *point = registry_points(api_registry(request)); point != NULL;
         point = point->next)
        if (point->set == release->set && point->release == release->number && api_sees_point(request, point))
            json_object_set_new(json, "restorePoint", brief_json(request, point));
}

bool api_point_is_of(const struct registry_point *point, const char *application)
{
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(point->set, id);
    return streq(id, application);
}

void api_point_describe_application(json_t *json, const struct api_request *request, const char *id)
{
    const struct registry_point *found = NULL;

    for (const struct registry_point *point = registry_points(api_registry(request)); point != NULL;
         point = point->next)
        if (api_point_is_of(point, id) && point->phase != POINT_ENDED &&
            (found == NULL || !point_is_open(found)))
            found = point;
    if (found != NULL && api_sees_point(request, found))
        json_object_set_new(json, "restorePoint", api_point_json(request, found));
}
