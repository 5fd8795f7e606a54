/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/restore_points/returns.h"

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/units/rollback.h"
#include "protocol/message.h"

/* ---- which point ---- */

/* The one with the latest verdict, in any phase. */
static const struct registry_point *find_newest(const struct registry *registry, uint64_t set,
                                                unsigned release)
{
    const struct registry_point *newest = NULL;

    for (const struct registry_point *point = registry_points(registry); point != NULL; point = point->next)
        if (point->set == set && (release == 0 || point->release == release) &&
            (newest == NULL || point->verdict_version >= newest->verdict_version))
            newest = point;
    return newest;
}

/* The caller owns the text. */
static char *why_no_point(const struct registry *registry, uint64_t set, unsigned release)
{
    const struct registry_point *ended = find_newest(registry, set, release);

    if (ended == NULL && release != 0)
        return xasprintf("there is no restore point from before release %u", release);
    if (ended == NULL)
        return xstrdup("it has no restore point (an update with RollbackWithState=yes makes one)");
    if (ended->outcome == POINT_RETURNED || ended->outcome == POINT_UNDONE)
        return xasprintf("it has returned to the restore point from before release %u already",
                         ended->release);
    if (ended->outcome == POINT_ABORTED || ended->outcome == POINT_UNPROTECTED)
        return xasprintf("release %u has got no restore point (%s)", ended->release, ended->reason);
    return xasprintf("the restore point from before release %u has ended (%s)", ended->release,
                     ended->remark);
}

static int refuse_without_point(const struct registry *registry, uint64_t set, unsigned release,
                                struct err *err)
{
    const struct registry_point *kept = registry_kept_point(registry, set, 0);
    _cleanup_(freep) char *why = why_no_point(registry, set, release),
                          *other = kept != NULL ? xasprintf("--release=%u has one; ",
                                                            point_earlier_release(registry, kept))
                                                : NULL;

    return err_set(err, -ESTALE, "%s; %sto bring back a backup: fleetctl restore %s/", why, other ?: "",
                   point_application_name(registry, set));
}

/* A releaser may take back only its own update, and never discards a write. */
static int check_releaser(const struct api_request *request, const struct release_list *list,
                          const struct registry_point *point, struct err *err)
{
    const struct registry_release *release = release_list_find(list, point->release);
    _cleanup_(freep) char *user = api_describe_user(request);

    if (!api_is_releaser(request))
        return 0;
    if (release == NULL || !streq(release->user, user) || !api_sees_point(request, point))
        return err_set(err, -EACCES, "the newest release is another user's: only an operator may undo it");
    if (point->phase == POINT_TRYING &&
        (point_check_whole(api_registry(request), point, &(struct err){0}) < 0 ||
         point_check_sealed(api_registry(request), point, &(struct err){0}) < 0))
        return err_set(err, -EACCES, "a return may discard writes now, so only an operator may ask for it");
    return 0;
}

/* The release whose point returns to the one before 'next'. */
static unsigned find_release(const struct registry *registry, uint64_t set, unsigned next)
{
    for (const struct registry_point *point = registry_points(registry); point != NULL; point = point->next)
        if (point->set == set && point->phase != POINT_ENDED &&
            point_earlier_release(registry, point) + 1 == next)
            return point->release;
    return next;
}

int api_return_find(const struct api_request *request, const struct release_list *list,
                    const struct return_wish *wish, const struct registry_point **ret, struct err *err)
{
    const struct registry *registry = api_registry(request);
    const uint64_t set = release_list_newest(list)->set;
    const struct registry_point *point = registry_open_point(registry, set);
    const char *name = point_application_name(registry, set);
    const unsigned release = find_release(registry, set, wish->release);

    if (wish->with_state && api_is_releaser(request))
        return err_set(err, -EACCES, "only an operator may roll back with the data");
    if (wish->point_id != 0) {
        point = registry_point(registry, wish->point_id);
        if (point == NULL || point->set != set || !api_sees_point(request, point))
            return err_set(err, -ESTALE, "the restore point has ended meanwhile");
    } else if (point == NULL && wish->with_state) {
        point = registry_kept_point(registry, set, release);
        if (point == NULL)
            return refuse_without_point(registry, set, release, err);
    }
    if (point != NULL && release != 0 && release != point->release)
        return err_set(err, -EBUSY, POINT_IS_BUSY, name, name);
    *ret = point;
    return point != NULL ? check_releaser(request, list, point, err) : 0;
}

/* ---- the response ---- */

static bool goes_back(const struct registry *registry, const struct registry_point *point,
                      const struct registry_unit *unit)
{
    const struct registry_content *earlier = point_earlier_content(registry, point, unit);

    return earlier != NULL && earlier != registry_wanted_content(unit) &&
           registry_newest_revision(unit) != NULL;
}

static void add_left(json_t *response, const char *name, const char *cause, const char *words)
{
    _cleanup_(freep) char *text = xasprintf("%s %s", name, words);

    json_array_append_new(json_object_get(response, "left"),
                          json_pack("{s:s, s:s, s:s}", "name", name, "cause", cause, "text", text));
}

static void describe_units(json_t *response, const struct api_request *request,
                           const struct registry_point *point, const char *id)
{
    const struct registry *registry = api_registry(request);
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_SET, id) {
        if (!api_sees(request, unit->name))
            continue;
        if (goes_back(registry, point, unit))
            json_array_append_new(json_object_get(response, "units"),
                                  api_rollback_json(unit->name, registry_newest_revision(unit)->number,
                                                    api_point_earlier_revision(point, unit)));
        else if (point_earlier_content(registry, point, unit) == NULL)
            add_left(response, unit->name, "added", "was added, and is unloaded: to remove it, destroy it");
    }
    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units)
        if (entry->hash[0] != '\0' && registry_unit(registry, name_map_name(entry)) == NULL &&
            !api_is_releaser(request))
            add_left(response, name_map_name(entry), "removed",
                     "was removed, and does not return: to get it back, apply its file");
}

static json_t *describe(const struct api_request *request, const struct release_list *list,
                        const struct registry_point *point)
{
    json_t *json = json_pack("{s:s, s:[], s:[], s:[], s:o}", "result", "rolled-back", "units", "left",
                             "warnings", "restorePoint", api_point_json(request, point));
    const unsigned newest = release_list_newest(list)->number;

    http_json_set_count(json, "newest", newest);
    http_json_set_nonzero(json, "undoes", newest == point->release ? newest : 0);
    http_json_set_count(json, "returnsTo", point_earlier_release(api_registry(request), point));
    return json;
}

static bool discards_writes(const struct registry *registry, const struct registry_point *point)
{
    return point->phase == POINT_KEPT ||
           (point->phase == POINT_TRYING && point_check_sealed(registry, point, &(struct err){0}) < 0);
}

json_t *api_return_recall(const struct api_request *request, const struct release_list *list,
                          const struct return_wish *wish, const struct registry_release *made)
{
    const struct registry *registry = api_registry(request);
    _cleanup_(freep) char *user = api_describe_user(request);
    const struct registry_point *found = NULL;

    for (const struct registry_point *point = registry_points(registry); point != NULL; point = point->next) {
        /* A return that was given up has no user any more. */
        const bool is_own = streq(point->user, user) || (wish->with_state && point->remark[0] != '\0');

        if (point->set != release_list_newest(list)->set || point->id >= request->version ||
            !api_sees_point(request, point))
            continue;
        /* Only an abort makes its release at once. */
        if (made != NULL && (point->outcome != POINT_ABORTED || point->release != made->undoes))
            continue;
        if (wish->point_id != 0 ? point->id == wish->point_id
                                : is_own && (wish->release == 0 || wish->release == point->release))
            found = point;
    }
    return found != NULL ? describe(request, list, found) : NULL;
}

/* ---- the decision ---- */

/* The earlier files must still fit the cluster. During an update, they have never stopped doing so. */
static int check_files(const struct api_request *request, const struct registry_point *point,
                       const struct strlist *names, bool is_forced, struct strlist *warnings, struct err *err)
{
    const struct registry *registry = api_registry(request);
    _cleanup_(freep) Fleet__RolloutChange **steps =
        message_list_new(&fleet__rollout_change__descriptor, names->count);
    Fleet__ChangeRollouts body = FLEET__CHANGE_ROLLOUTS__INIT;

    body.changes = steps;
    for (size_t i = 0; i < names->count; i++) {
        const struct registry_unit *unit = registry_unit(registry, names->items[i]);
        Fleet__RolloutChange *step;

        if (!goes_back(registry, point, unit))
            continue;
        step = steps[body.n_changes++];
        step->unit = names->items[i];
        step->step = FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK;
        step->back_to = api_point_earlier_revision(point, unit);
    }
    return api_rollback_check(request, &body, (is_forced ? ROLLBACK_FORCED : 0) | ROLLBACK_WITH_DATA,
                              warnings, err);
}

int api_return_propose(struct api_request *request, const Fleet__ApiRequest *message,
                       const struct release_list *list, const struct registry_point *point,
                       const struct return_wish *wish, json_t **ret_response, api_step *applied,
                       struct err *err)
{
    const struct registry *registry = api_registry(request);
    _cleanup_(freep) char *reason =
        api_rollout_reason(request, point_precedes_trial(point) ? "aborted" : "rolled back", wish->message);
    _cleanup_(strlist_done) struct strlist names = {0}, warnings = {0};
    const struct registry_unit *unit;
    char id[REGISTRY_SET_KEY_SIZE];
    Fleet__ChangePoint body;
    int r = point_plan_return(registry, point, wish->with_state, wish->force, &body, err);

    if (r < 0) /* No role is missing, so -EPERM is a conflict, too. */
        return -EBUSY;
    registry_set_key(point->set, id);
    REGISTRY_FOREACH (unit, registry, INDEX_SET, id)
        strlist_add(&names, unit->name);
    if (!wish->dry_run && !api_rollback_take_turn(request, message, &names))
        return 0;
    r = point->phase == POINT_KEPT ? check_files(request, point, &names, wish->force, &warnings, err) : 0;
    if (r < 0)
        return r;
    *ret_response = describe(request, list, point);
    describe_units(*ret_response, request, point, id);
    json_object_set_new(*ret_response, "warnings", http_json_texts(&warnings));
    http_json_set_if_true(*ret_response, "aborts", point_precedes_trial(point));
    if (discards_writes(registry, point))
        http_json_set_count(*ret_response, "discardsSince", point->stop_wall_ms);
    body.reason = reason;
    return (wish->dry_run ? api_propose_dry_run : api_propose)(request, &body.base, applied);
}
