/* SPDX-License-Identifier: Apache-2.0 */
/* POST /homes gives a sticky unit a new home without copying data, so the user says what the unit finds
 * there. */
#include <config.h>

#include <errno.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/applications/needed_by.h"
#include "fleetd/api/homes/homes.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "raftstore/registry/homes/data.h"

/* ---- the response ---- */

/* Sticky units that need this one (MachineOf=), and have another home now. */
static json_t *stranded_json(const struct registry *registry, const struct registry_home *home)
{
    const struct registry_unit *follower;
    json_t *names = json_array();

    REGISTRY_FOREACH (follower, registry, INDEX_NAMING, home->unit) {
        const struct registry_home *other = registry_home_of(registry, follower);

        if (other != NULL && !streq(other->machine_id, home->machine_id) &&
            strlist_has(&follower->requirements->machine_of, home->unit))
            json_array_append_new(names, json_string(follower->name));
    }
    return names;
}

static void warn_of_users(json_t *json, const struct registry *registry, const struct registry_home *home,
                          const char *from)
{
    const struct registry_unit *user;

    for (size_t i = 0; i < home->data.count && !streq(from, home->machine_id); i++)
        REGISTRY_FOREACH (user, registry, INDEX_DATA, home->data.items[i]) {
            const struct registry_home *own = registry_home_of(registry, user);
            _cleanup_(freep) char *what = NULL, *text = NULL;

            if (from[0] == '\0' || !streq(own != NULL ? own->machine_id : user->target, from) ||
                (own == NULL && user->requirements->machine_of.count > 0))
                continue;
            what = state_describe_data(home->data.items[i]);
            text = xasprintf("%s still uses %s on the old machine: move it, too", user->name, what);
            http_json_add_text(json, "warnings", text);
        }
}

static bool is_gone(const struct api_request *request, const char *machine_id)
{
    const struct registry_machine *machine = registry_machine(api_registry(request), machine_id);

    return machine_id[0] != '\0' && (machine == NULL || !machine->registered || machine->lost);
}

static int answer_moved(struct api_request *request, struct err *err)
{
    struct home_request *work = request->work;
    const struct registry *registry = api_registry(request);
    const struct registry_home *home = registry_recorded_home(registry, work->unit);
    const struct registry_unit *unit = registry_unit(registry, work->unit);
    json_t *json = json_object();

    http_json_set_count(json, "version", request->version);
    if (home != NULL) {
        http_json_set_text(json, "machineID", home->machine_id);
        http_json_set_array(json, "stranded", stranded_json(registry, home));
        http_json_set_if_true(json, "oldHomeIsGone", is_gone(request, work->from));
        warn_of_users(json, registry, home, work->from);
        needed_by_warn(json, registry, &(struct strlist){.items = &work->unit, .count = 1});
    }
    if (unit != NULL) {
        http_json_set_text(json, "desiredState", unit_state_to_string(unit->desired));
        http_json_set_count(json, "generation", unit->generation);
    }
    return api_answer_json(request, json);
}

/* ---- the new home ---- */

/* The machine that fits and has the fewest units. The present home comes last, and only if the unit cannot
 * start there as it is. */
static int choose_machine(struct home_request *work, const struct registry_unit *unit, struct err *err)
{
    const struct registry *registry = api_registry(work->request);
    const struct scheduler *scheduler = api_scheduler(work->request);
    const struct scheduler_report *report = scheduler_report(scheduler, work->from, work->unit);
    size_t count, least = SIZE_MAX;
    const struct registry_machine *const *machines = registry_machines(registry, &count);

    for (size_t i = 0; i < count; i++) {
        const size_t load = registry_index_count(registry, INDEX_ON_MACHINE, machines[i]->id);
        _cleanup_(freep) char *refusal = NULL;

        if (load >= least || streq(machines[i]->id, work->from))
            continue;
        refusal = scheduler_move_refusal(scheduler, unit, machines[i]->id);
        if (refusal != NULL)
            continue;
        least = load;
        memcpy(work->to, machines[i]->id, sizeof work->to);
    }
    if (work->to[0] == '\0' && copy_result(report) == JOB_RESULT_ERROR)
        memcpy(work->to, work->from, sizeof work->to);
    return work->to[0] != '\0'
               ? 0
               : err_set(err, -EBUSY, "%s fits on no other machine; name one to see why", work->unit);
}

static int check_machine(struct home_request *work, const struct registry_unit *unit, const char *id,
                         struct err *err)
{
    const struct registry_machine *machine = registry_machine(api_registry(work->request), id);
    _cleanup_(freep) char *refusal = NULL;

    if (machine == NULL || !machine->registered)
        return err_set(err, -ENOENT, "machine %.64s does not exist", id);
    memcpy(work->to, machine->id, sizeof work->to);
    refusal = unit != NULL ? scheduler_move_refusal(api_scheduler(work->request), unit, id) : NULL;
    return refusal != NULL
               ? err_set(err, -EBUSY, "%s does not fit on %s: %s", work->unit, machine->hostname, refusal)
               : 0;
}

int api_home_refuse_homeless(const struct registry *registry, const char *name, struct err *err)
{
    const struct registry_unit *unit = registry_unit(registry, name);

    if (unit == NULL)
        return err_set(err, -ENOENT, "unit %s does not exist", name);
    if (registry_binding(registry, unit) != NULL)
        return err_set(err, -EBUSY, "%s moves together with %s (%s): move that unit", name,
                       registry_binding(registry, unit)->unit, registry_binding_cause(registry, unit));
    if (registry_is_sticky(registry, unit->requirements))
        return err_set(err, -EBUSY, "%s has no home yet: it gets one at its first start", name);
    return err_set(err, -EBUSY, "%s is not sticky, so it has no home; MachineID= or fleetctl drain moves it",
                   name);
}

/* The unit need not exist yet. The registry checks that it has no other home. */
static int read_import(struct home_request *work, const char *to, struct err *err)
{
    if (registry_level(api_registry(work->request)) < FEATURE_LEVEL_IMPORT)
        return err_set(
            err, -EPROTO,
            "an import needs fleet %s or newer on all machines (fleetctl list-machines shows the older ones)",
            level_row(FEATURE_LEVEL_IMPORT)->version);
    work->step = FLEET__HOME_STEP__HOME_STEP_MOVE_COPIED;
    return check_machine(work, NULL, to, err);
}

/* A destroyed unit without a machine loses its home. */
static int read_move(struct home_request *work, const json_t *body, struct err *err)
{
    const struct registry *registry = api_registry(work->request);
    const struct registry_unit *unit = registry_unit(registry, work->unit);
    const struct registry_home *home = unit == NULL || registry_is_sticky(registry, unit->requirements)
                                           ? registry_recorded_home(registry, work->unit)
                                           : NULL;
    const char *state, *to;
    int r = http_json_get_string(body, "state", &state, err);

    if (r >= 0)
        r = http_json_get_string(body, "machineID", &to, err);
    if (r < 0)
        return r;
    if (streq(state, "imported"))
        return read_import(work, to, err);
    if (!streq(state, "empty") && (!streq(state, "copied") || to[0] == '\0'))
        return err_set(err, -EINVAL,
                       "\"state\" must be empty, or copied or imported together with a \"machineID\"");
    if (home == NULL)
        return api_home_refuse_homeless(registry, work->unit, err);
    work->step = streq(state, "empty") ? FLEET__HOME_STEP__HOME_STEP_MOVE_EMPTY
                                       : FLEET__HOME_STEP__HOME_STEP_MOVE_COPIED;
    memcpy(work->from, home->machine_id, sizeof work->from);
    if (work->step == FLEET__HOME_STEP__HOME_STEP_MOVE_COPIED)
        strlist_copy(&work->directories, &home->directories);
    else
        home_request_find_directories(work);
    if (to[0] != '\0')
        return check_machine(work, unit, to, err);
    return unit != NULL ? choose_machine(work, unit, err) : 0;
}

/* ---- what the new home has ---- */

/* 'found' maps the paths that exist there to whether they have data; NULL: the machine cannot tell. */
static int check_found(const struct home_request *work, const json_t *found, struct err *err)
{
    const struct registry_machine *machine = registry_machine(api_registry(work->request), work->to);
    const char *name = machine != NULL ? machine->hostname : work->to, *path = NULL, *key;
    const json_t *has_data;
    const bool has_volumes =
        work->directories.count > 0 && str_has_prefix(work->directories.items[0], QUADLET_VOLUME_PREFIX);
    bool lacks_copy;

    json_object_foreach ((json_t *)found, key, has_data)
        path = json_is_true(has_data) ? key : path;
    lacks_copy = work->step == FLEET__HOME_STEP__HOME_STEP_MOVE_COPIED &&
                 json_object_size(found) < work->directories.count && found != NULL;
    if (lacks_copy && has_volumes)
        return err_set(err, -EBUSY,
                       "%s lacks the state of %s: restore the volume %s%s there, or leave out --copied while "
                       "its home is up",
                       name, work->unit, work->directories.items[0] + strlen(QUADLET_VOLUME_PREFIX),
                       work->directories.count > 1 ? " and its other volumes" : "");
    if (lacks_copy)
        return err_set(err, -EBUSY, "%s lacks the state of %s: copy " STATE_ROOT "%s%s there first", name,
                       work->unit, work->directories.items[0],
                       work->directories.count > 1 ? " and its other directories" : "");
    /* Each preparation creates the volumes, also one that fails. So their existence shows no copy. */
    if (work->step == FLEET__HOME_STEP__HOME_STEP_MOVE_COPIED && found != NULL && path == NULL &&
        has_volumes && !streq(work->to, work->from))
        return err_set(
            err, -EBUSY,
            "%s has only empty volumes of %s: copy the data there, or use --empty to start without it", name,
            work->unit);
    if (work->step == FLEET__HOME_STEP__HOME_STEP_MOVE_COPIED)
        return 0;
    if (path == NULL)
        return 0;
    if (!streq(work->to, work->from))
        return err_set(err, -EBUSY,
                       "%s already has %.200s: delete it there, or use --copied to start with it", name,
                       path);
    if (json_object_size(found) < work->directories.count)
        return 0;
    return err_set(err, -EBUSY, "%s has its state on %s; fleetctl clean --what=state deletes it", work->unit,
                   name);
}

static void on_looked(const Fleet__HostReply *reply, const char *why, void *data)
{
    struct home_request *work = data;
    _cleanup_(http_json_decrefp) json_t *found = NULL;
    struct err err = {0};
    int r = home_request_read_look(work, reply, why, &found, &err);

    if (r >= 0)
        r = check_found(work, found, &err);
    if (r < 0)
        api_answer_failure(work->request, r, &err);
    else
        home_request_propose(work, answer_moved);
}

int api_homes_post(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    int r = home_request_begin(request, message, &body, err);
    struct home_request *work = request->work;

    if (r < 0)
        return r;
    if (api_earlier(request) != NULL)
        return api_answer_earlier(request, answer_moved);
    r = read_move(work, body, err);
    if (r < 0)
        return r;
    if (work->to[0] == '\0' || work->directories.count == 0)
        return home_request_propose(work, answer_moved);
    return home_request_look(work, &work->directories, on_looked, err);
}
