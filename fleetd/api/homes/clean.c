/* SPDX-License-Identifier: Apache-2.0 */
/* POST /clean deletes the state of a stopped unit on its machine, and then forgets its home. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/applications/needed_by.h"
#include "fleetd/api/homes/homes.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/homes/replication.h"
#include "fleetd/scheduler/mirrors/outlook.h"

int api_clean_begin(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    const json_t *names = NULL;
    int r = home_request_begin(request, message, &body, err);
    struct home_request *work = request->work;

    if (r >= 0)
        r = http_json_get_array(body, "directories", &names, err);
    if (r >= 0)
        r = home_request_read_clean(work, body, err);
    for (size_t i = 0; r >= 0 && i < json_array_size(names); i++)
        strlist_add(&work->directories, json_string_value(json_array_get(names, i)) ?: "");
    return r;
}

static int answer_cleaned(struct api_request *request, struct err *err)
{
    struct home_request *work = request->work;
    json_t *json = TAKE_PTR(work->response) ?: json_object();

    http_json_set_text(json, "machineID", work->from);
    http_json_set_array(json, "directories", http_json_texts(&work->directories));
    needed_by_warn(json, api_registry(request), &(struct strlist){.items = &work->unit, .count = 1});
    return api_answer_json(request, json);
}

/* The machine has deleted the state already, so a refusal of the registry does not fail the request. */
static int on_refused(struct api_request *request, const struct registry_result *result)
{
    return answer_cleaned(request, NULL);
}

/* Another unit that has one of the directories on that machine; NULL: none. A destroyed unit does not count.
 */
static const char *find_sharer(const struct home_request *work)
{
    const struct registry *registry = api_registry(work->request);
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_ON_MACHINE, work->from)
        if (!streq(unit->name, work->unit) &&
            state_overlaps(&unit->requirements->state.directories, &work->directories))
            return unit->name;
    REGISTRY_FOREACH (unit, registry, INDEX_GLOBAL, "")
        if (!streq(unit->name, work->unit) &&
            state_overlaps(&unit->requirements->state.directories, &work->directories) &&
            scheduler_report(api_scheduler(work->request), work->from, unit->name) != NULL)
            return unit->name;
    for (const struct registry_home *home = registry_first_home(registry); home != NULL;
         home = registry_next_home(registry, home))
        if (streq(home->machine_id, work->from) && !streq(home->unit, work->unit) &&
            state_overlaps(&home->directories, &work->directories) &&
            registry_unit(registry, home->unit) != NULL)
            return home->unit;
    return NULL;
}

/* The mirror ends with any of its directories, and may have the only copy of the others. */
static int check_mirror(const struct home_request *work, struct err *err)
{
    const struct mirror_outlook outlook = mirror_outlook_of(api_scheduler(work->request), work->unit);
    const struct registry_move *mirror = registry_mirror_of(api_registry(work->request), work->unit);

    for (size_t i = 0; outlook.has_copy && outlook.fault.text[0] != '\0' && i < mirror->group.units.count;
         i++) {
        const char *other = mirror->group.units.items[i];
        const struct registry_unit *unit = registry_unit(api_registry(work->request), other);

        if (unit != NULL && !streq(other, work->unit) &&
            registry_home_of(api_registry(work->request), unit) != NULL)
            return err_set(err, -EBUSY, "%s shares its mirror with %s, so repair that mirror first: %s",
                           work->unit, other, outlook.fault.text);
    }
    return 0;
}

/* Joins the directories that the request has named with those that are known. 'home' may be NULL. */
static int find_directories(struct home_request *work, const struct registry_home *home, struct err *err)
{
    _cleanup_(strlist_done) struct strlist named = {0};

    strlist_copy(&named, &work->directories);
    home_request_find_directories(work);
    for (size_t i = 0; i < named.count; i++) {
        const char *name = named.items[i];

        if (strlist_has(&work->directories, name))
            continue;
        if (home == NULL || name[0] == '/' || !strlist_has(&home->data, name))
            return err_set(err, -EBUSY, "%s has no state directory or volume \"%.200s\" on its home",
                           work->unit, name);
        if (work->directories.count >= STATE_DIRECTORIES_MAX)
            return err_set(err, -EBUSY,
                           "%s has more than %u state directories and volumes: delete them by hand",
                           work->unit, STATE_DIRECTORIES_MAX);
        strlist_add(&work->directories, name);
    }
    return 0;
}

static int check_unit(struct home_request *work, struct err *err)
{
    const struct registry *registry = api_registry(work->request);
    const struct registry_unit *unit = registry_unit(registry, work->unit);
    const struct registry_home *home = registry_recorded_home(registry, work->unit);
    const char *sharer, *own;

    if (unit == NULL && home == NULL)
        return err_set(err, -ENOENT, "unit %s does not exist", work->unit);
    if (registry_move_of(registry, work->unit) != NULL)
        return err_set(err, -EBUSY, "%s " MOVE_IS_BUSY, work->unit, work->unit);
    if (unit != NULL && unit->desired == UNIT_STATE_LAUNCHED)
        return err_set(err, -EBUSY, "%s is started: stop it first", work->unit);
    if (home == NULL && unit->target[0] == '\0')
        return err_set(err, -EBUSY, "%s has no home and is not on one machine, so fleet knows of no state",
                       work->unit);
    if (unit != NULL && unit->requirements->state.has_others && unit->requirements->quadlet != NULL)
        return err_set(err, -EBUSY,
                       "%s writes to a directory of its host: delete the data there by hand, and then run: "
                       "fleetctl move %s --empty",
                       work->unit, work->unit);
    if (unit != NULL && unit->requirements->state.has_others)
        return err_set(err, -EBUSY,
                       "only systemd can tell the names in the StateDirectory= of %s: use systemctl clean on "
                       "its machine",
                       work->unit);
    memcpy(work->from, home != NULL ? home->machine_id : unit->target, sizeof work->from);
    if (find_directories(work, home, err) < 0)
        return -EBUSY;
    if (home == NULL && work->directories.count == 0)
        return err_set(err, -EBUSY, "%s has no StateDirectory=", work->unit);
    /* The home learns the directories only when the unit has run for a second. It may have written before. */
    if (unit == NULL && work->directories.count == 0)
        return err_set(err, -EBUSY,
                       "%s was destroyed, and no StateDirectory= of it is known: submit its file and repeat "
                       "the command, or delete its data on %s by hand and run: fleetctl move %s --empty",
                       work->unit, registry_home_name(registry, home), work->unit);
    own = state_find_fleet_directory(&work->directories);
    if (own != NULL)
        return err_set(err, -EBUSY,
                       "%s shares " STATE_ROOT "%s with fleet itself: delete the unit's files there by hand",
                       work->unit, own);
    sharer = find_sharer(work);
    return sharer != NULL
               ? err_set(err, -EBUSY, "%s shares its state directory with %s: destroy that unit first",
                         work->unit, sharer)
               : check_mirror(work, err);
}

static int check_dependents(const struct home_request *work, struct err *err)
{
    const struct registry *registry = api_registry(work->request);
    _cleanup_(dependents_search_done) struct dependents_search search = {.registry = registry};
    _cleanup_(freep) char *needed = dependents_describe(registry, dependents_of(&search, work->unit), NULL);

    if (needed == NULL || work->forces || work->directories.count == 0 ||
        replication_without(api_scheduler(work->request), registry, registry_unit(registry, work->unit), NULL)
            .is_available)
        return 0;
    return err_set(err, -EBUSY, "its data is %s: stop those applications first, or use --force", needed);
}

/* The mirrors end with the home. */
static int answer_checked(struct home_request *work)
{
    const struct registry *registry = api_registry(work->request);
    const struct registry_home *home = registry_recorded_home(registry, work->unit);

    work->response = work->response ?: json_object();
    for (const struct registry_move *mirror = registry_mirrors(registry); mirror != NULL;
         mirror = mirror->next)
        if (home != NULL && mirror_is_in_use(mirror) &&
            mirror_has_data(mirror, home->machine_id, &home->data))
            http_json_add_text(work->response, "mirrors", mirror->to);
    return answer_cleaned(work->request, NULL);
}

static int finish(struct home_request *work)
{
    return work->is_dry_run ? answer_checked(work) : home_request_propose(work, answer_cleaned);
}

static void forget_home(struct home_request *work)
{
    finish(work);
}

static void on_deleted(const Fleet__HostReply *reply, const char *why, void *data)
{
    struct home_request *work = data;

    work->ask = NULL;
    if (work->is_dry_run && (reply == NULL || reply->error[0] != '\0'))
        api_answer_error(work->request, 409, "%s", reply != NULL ? reply->error : why);
    else if (reply == NULL)
        api_answer_error(work->request, 504, "outcome unknown: %s; remove the cause, and repeat the command",
                         why);
    else if (reply->error[0] != '\0')
        api_answer_error(work->request, 409, "the state of %s is not deleted, or not all of it: %s",
                         work->unit, reply->error);
    else
        home_request_sweep(work, reply, forget_home);
}

static int delete_state(struct home_request *work, struct err *err)
{
    struct api_request *request = work->request;
    struct err why = {0};
    const int r = home_request_clean(work, false, on_deleted, &why);

    if (r == -EAGAIN)
        return err_set(err, r, "%s", why.text);
    if (r < 0)
        return err_set(err, -EBUSY,
                       "cannot reach the machine with its state: %s; to give that state up, run: fleetctl "
                       "move %s --empty",
                       why.text, work->unit);
    if (work->is_dry_run)
        return 0;
    request->proposed = true; /* From now on the machine may delete the state. */
    request->outcome = xasprintf("clean %s", work->unit);
    return 0;
}

int api_clean_ask(struct api_request *request, struct err *err)
{
    struct home_request *work = request->work;
    int r = check_unit(work, err) ?: check_dependents(work, err);

    if (r < 0)
        return r;
    work->step = FLEET__HOME_STEP__HOME_STEP_CLEANED;
    request->refused = on_refused;
    return work->directories.count == 0 ? finish(work) : delete_state(work, err);
}
