/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/homes/homes.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "raftstore/registry/homes/data.h"
#include "raftstore/registry/replicas.h"
#include "units/name.h"

#define HOMES_LISTED_MAX 1000u

/* ---- GET /homes ---- */

static json_t *home_json(const struct registry *registry, const struct registry_home *home)
{
    json_t *json = json_object();

    http_json_set_text(json, "unit", home->unit);
    http_json_set_text(json, "machineID", home->machine_id);
    http_json_set_text(json, "hostname", registry_home_name(registry, home));
    json_object_set_new(json, "destroyed", json_boolean(registry_unit(registry, home->unit) == NULL));
    http_json_set_array(json, "directories", http_json_texts(&home->directories));
    return json;
}

int api_homes_get(struct api_request *request, struct err *err)
{
    const struct registry *registry = api_registry(request);
    const char *machine_id = api_query(request, "machineID"), *name = api_query(request, "unit");
    json_t *homes = json_array(), *json = json_pack("{s:o}", "homes", homes);
    size_t left_out = 0;

    for (const struct registry_home *home = registry_first_home(registry); home != NULL;
         home = registry_next_home(registry, home)) {
        const struct registry_unit *unit;

        if ((machine_id[0] != '\0' && !streq(home->machine_id, machine_id)) ||
            (name[0] != '\0' && !streq(home->unit, name)))
            continue;
        unit = registry_unit(registry, home->unit);
        if (unit != NULL && registry_home_of(registry, unit) == NULL)
            continue;
        if (json_array_size(homes) < HOMES_LISTED_MAX)
            json_array_append_new(homes, home_json(registry, home));
        else
            left_out++;
    }
    http_json_set_count(json, "leftOut", left_out);
    return api_answer_json(request, json);
}

/* ---- requests that change a home ---- */

static void work_free(void *data)
{
    struct home_request *work = data;

    api_ask_cancel(work->ask);
    ask_group_done(&work->asked);
    move_group_done(&work->group);
    strlist_done(&work->directories);
    free(work->unit);
    free(work);
}

int home_request_begin(struct api_request *request, const Fleet__ApiRequest *message, json_t **ret_body,
                       struct err *err)
{
    struct home_request *work;
    const char *name = "";
    int r = http_json_parse_object(message->body.data, message->body.len, ret_body, err);

    if (r >= 0)
        r = http_json_get_string(*ret_body, "unit", &name, err);
    if (r >= 0)
        r = unit_name_check_stored(name, err);
    if (r >= 0 && unit_name_is_template(name))
        r = err_set(err, -EINVAL, "%s is a template: name one of its instances", name);
    if (r >= 0 && registry_level(api_registry(request)) < FEATURE_LEVEL_APPLICATIONS)
        r = err_set(err, -EPROTO,
                    "units have homes when all hosts of the cluster run fleet %s or newer (fleetctl "
                    "list-machines says which do not)",
                    level_row(FEATURE_LEVEL_APPLICATIONS)->version);
    if (r < 0)
        return r;
    work = api_work_new(request, sizeof *work, work_free);
    work->request = request;
    work->unit = xstrdup(name);
    return 0;
}

void home_request_find_directories(struct home_request *work)
{
    const struct registry *registry = api_registry(work->request);
    const struct registry_unit *unit = registry_unit(registry, work->unit);

    strlist_copy(&work->directories, unit != NULL
                                         ? &unit->requirements->state.directories
                                         : &registry_recorded_home(registry, work->unit)->directories);
}

int home_request_propose(struct home_request *work, api_step *applied)
{
    Fleet__HomeChange change = FLEET__HOME_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeHomes body = FLEET__CHANGE_HOMES__INIT;

    change.unit = work->unit;
    change.step = work->step;
    change.from = work->from;
    change.to = work->to;
    body.changes = list;
    body.n_changes = 1;
    return api_propose(work->request, &body.base, applied);
}

/* ---- requests that store units ---- */

int api_home_check_at_rest(const struct registry *registry, const struct registry_unit *unit, struct err *err)
{
    for (const struct registry_move *move = registry_open_moves(registry); move != NULL; move = move->next)
        for (size_t i = 0; i < move->group.units.count && move->phase < MOVE_INSTALLING; i++) {
            const struct registry_unit *member = registry_unit(registry, move->group.units.items[i]);

            if (member != NULL && (member == unit || registry_history_owner(registry, member) == unit))
                return err_set(err, -EBUSY, "%s " MOVE_IS_BUSY, member->name, member->name);
        }
    return 0;
}

static bool state_is_sticky(const struct registry *registry)
{
    return registry_level(registry) >= FEATURE_LEVEL_APPLICATIONS &&
           registry_setting_number(registry, SETTING_STICKY_STATE) != 0;
}

int api_home_check_revision(const struct registry *registry, const struct requirements *requirements,
                            struct err *err)
{
    if (!requirements->state.follows_setting || !requirements->update.start_first ||
        !state_is_sticky(registry))
        return 0;
    return err_set(err, -EINVAL,
                   "StateDirectory= makes the unit sticky, so it cannot have UpdateOrder=start-first; use "
                   "stop-first, or "
                   "Sticky=no if its state may be lost");
}

/* An instance that is sticky and has a machine; NULL: there is none. */
static const struct registry_unit *find_sticky(const struct registry *registry,
                                               const struct registry_unit *unit)
{
    const struct registry_unit *instance;

    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++)
        if (registry_home_of(registry, instance) != NULL ||
            (instance->target[0] != '\0' && registry_is_sticky(registry, instance->requirements)))
            break;
    return instance;
}

/* Whether fleet has moved the unit since that version, and not back. It forgets old moves. */
static bool has_moved_away(const struct registry *registry, const struct registry_home *home, uint64_t since)
{
    const struct registry_move *lists[] = {registry_past_moves(registry), registry_open_moves(registry)};

    for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
        for (const struct registry_move *move = lists[i]; move != NULL; move = move->next)
            if (move->id > since && (move->phase == MOVE_RETIRING || move->phase == MOVE_DONE) &&
                strlist_has(&move->group.units, home->unit))
                return !streq(move->from, home->machine_id);
    return false;
}

/* A user who has moved a unit by hand may have copied all its data, and only gets a warning. */
static int check_earlier_data(const struct registry *registry, const struct registry_unit *unit,
                              const struct registry_revision *to, json_t *warnings, struct err *err)
{
    const struct registry_unit *instance;
    _cleanup_(freep) char *text = NULL;

    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++) {
        const struct registry_home *home = registry_home_of(registry, instance);
        const char *data = registry_absent_data(registry, instance, to);
        _cleanup_(freep) char *what = data != NULL ? state_describe_data(data) : NULL;

        if (data != NULL && has_moved_away(registry, home, to->since))
            return err_set(err, -EBUSY,
                           "revision %u uses %s, which has not moved to %s with %s; copy it there, and apply "
                           "that file (fleetctl cat --revision=%u %s)",
                           to->number, what, registry_home_name(registry, home), instance->name, to->number,
                           unit->name);
        if (data != NULL && text == NULL)
            text =
                xasprintf("revision %u of %s uses %s, which may be empty or outdated on its present home, %s",
                          to->number, instance->name, what, registry_home_name(registry, home));
    }
    if (text != NULL)
        json_array_append_new(warnings, http_json_text(text));
    return 0;
}

int api_home_check_rollback(const struct registry *registry, const Fleet__RolloutChange *change,
                            json_t *warnings, struct err *err)
{
    const struct registry_unit *unit = registry_unit(registry, change->unit),
                               *sticky = find_sticky(registry, unit);
    const struct registry_revision *to =
        change->back_to > 0 ? registry_revision(unit, change->back_to) : registry_revision_before(unit);
    const struct requirements *after = to != NULL ? registry_requirements(unit, to->content) : NULL;
    _cleanup_(freep) char *text = NULL;

    if (api_home_check_at_rest(registry, unit, err) < 0 ||
        (to != NULL && check_earlier_data(registry, unit, to, warnings, err) < 0))
        return -EBUSY;
    if (sticky == NULL || after == NULL || registry_is_sticky(registry, after))
        return 0;
    if (api_home_check_revision(registry, after, NULL) < 0)
        return err_set(err, -EBUSY,
                       "revision %u of %s has UpdateOrder=start-first, so %s would leave its state behind; "
                       "apply that file with stop-first (fleetctl cat --revision=%u %s)",
                       to->number, unit->name, sticky->name, to->number, unit->name);
    text = xasprintf("revision %u of %s is not sticky: if %s moves, its state stays behind", to->number,
                     unit->name, sticky->name);
    json_array_append_new(warnings, http_json_text(text));
    return 0;
}

static bool keeps_instances_apart(const char *template, const struct requirements *requirements)
{
    _cleanup_(freep) char *replica = registry_replica_name(template, 1);

    return requirements->global || placement_keeps_apart(&requirements->placement) ||
           requirements_glob_any(&requirements->conflicts, replica);
}

#define START_FIRST_WARNING                                                                               \
    "is not sticky, because it has UpdateOrder=start-first, and its state stays behind if it moves: use " \
    "stop-first, or add Sticky=no"

void api_home_warn_of_setting(json_t *json, const struct registry *registry)
{
    const struct registry_unit *unit;
    size_t count = 0;

    REGISTRY_FOREACH (unit, registry, INDEX_ALL, "")
        if (api_home_check_revision(registry, unit->requirements, NULL) < 0 &&
            registry_history_owner(registry, unit) == unit && count++ < HOMES_LISTED_MAX) {
            _cleanup_(freep) char *text = xasprintf("%s " START_FIRST_WARNING, unit->name);

            http_json_add_text(json, "warnings", text);
        }
}

void api_home_warn(json_t *json, const struct registry *registry, const char *name,
                   const struct requirements *requirements)
{
    if (requirements == NULL || registry_level(registry) < FEATURE_LEVEL_APPLICATIONS)
        return;
    if (requirements->update.start_first && registry_is_sticky(registry, requirements))
        http_json_add_text(json, "warnings",
                           "its writable volume makes it sticky, so UpdateOrder=start-first uses no other "
                           "machine: use stop-first, or add Sticky=no if the volume is a cache");
    else if (requirements->update.start_first &&
             (requirements->state.follows_setting ||
              (requirements->state.has_argument_volume && state_may_stick(requirements))))
        http_json_add_text(json, "warnings", "it " START_FIRST_WARNING);
    else if (requirements->state.follows_setting && !registry_is_sticky(registry, requirements))
        http_json_add_text(
            json, "warnings",
            "its StateDirectory= stays behind if the unit moves to another machine: add Sticky=yes or "
            "Sticky=no to [X-Fleet], or run: fleetctl set sticky_state=yes");
    if (unit_name_is_template(name) && requirements->state.is_shared &&
        requirements->state.sticky != STICKY_NO && !requirements->job.ends &&
        !keeps_instances_apart(name, requirements))
        http_json_add_text(json, "warnings",
                           requirements->quadlet != NULL
                               ? "instances on one machine share a writable volume: add %i to its name, or "
                                 "MaxPer=machine=1 to [X-Fleet]"
                               : "instances on one machine share its StateDirectory=: add %i to the name, or "
                                 "MaxPer=machine=1 to [X-Fleet]");
}
