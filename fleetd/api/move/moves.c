/* SPDX-License-Identifier: Apache-2.0 */
/* /moves lists, begins and cancels moves that copy a unit's state (raftstore/registry/move/moves.h).
 * POST /clean-moved deletes an old copy. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/homes/homes.h"
#include "fleetd/api/routes.h"
#include "fleetd/scheduler/copy_state.h"
#include "fleetd/scheduler/homes/restore.h"
#include "fleetd/scheduler/move/mover.h"
#include "protocol/move_task.h"

#define CHECK_MS 7000u /* Less than ROUTER_CHANGE_MS. */

static const char *hostname_of(const struct api_request *request, const char *machine_id)
{
    const struct registry_machine *machine = registry_machine(api_registry(request), machine_id);

    return machine != NULL && machine->registered ? machine->hostname : machine_id;
}

static json_t *move_json(const struct api_request *request, const struct registry_move *move)
{
    const struct move_progress progress = mover_progress(api_scheduler(request), move);
    _cleanup_(freep) char *status = mover_describe(api_scheduler(request), move);
    json_t *json = json_object(), *desired = json_object();

    for (size_t i = 0; i < move->group.units.count; i++) {
        const struct registry_unit *unit = registry_unit(api_registry(request), move->group.units.items[i]);

        if (unit != NULL)
            http_json_set_text(desired, unit->name, unit_state_to_string(unit->desired));
    }
    http_json_set_count(json, "id", move->id);
    http_json_set_text(json, "unit", move_unit(move));
    json_object_set_new(json, "units", desired);
    http_json_set_array(json, "directories", http_json_texts(&move->group.directories));
    http_json_set_text(json, "from", move->from);
    http_json_set_text(json, "to", move->to);
    http_json_set_text(json, "phase", move_phase_to_string(move->phase));
    http_json_set_text(json, "status", status);
    http_json_set_text(json, "reason", move->reason);
    http_json_set_nonzero(json, "pass", progress.pass);
    http_json_set_nonzero(json, "doneBytes", progress.done_bytes);
    http_json_set_nonzero(json, "totalBytes", progress.total_bytes);
    return json;
}

int api_moves_get(struct api_request *request, struct err *err)
{
    const struct registry_move *const lists[] = {registry_past_moves(api_registry(request)),
                                                 registry_open_moves(api_registry(request))};
    const char *name = api_query(request, "unit");
    json_t *moves = json_array();

    for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
        for (const struct registry_move *move = lists[i]; move != NULL; move = move->next)
            if (name[0] == '\0' || strlist_has(&move->group.units, name))
                json_array_append_new(moves, move_json(request, move));
    return api_answer_json(request, json_pack("{s:o}", "moves", moves));
}

/* ---- changes ---- */

static int propose(struct home_request *work, enum move_phase phase, api_step *applied)
{
    Fleet__ChangeMove body = FLEET__CHANGE_MOVE__INIT;

    body.id = work->move_id;
    body.unit = work->unit;
    body.to = work->to;
    body.phase = phase;
    body.allows_setuid = phase == MOVE_COPYING && work->allows_setuid;
    return api_propose(work->request, &body.base, applied);
}

static void ask(struct home_request *work, const char *machine_id, const struct registry_move *move,
                enum move_task kind, uint64_t timeout_ms)
{
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;
    Fleet__MoveTask task = FLEET__MOVE_TASK__INIT;

    task.kind = kind;
    registry_fill_move_query(api_registry(work->request), move, &task, &query);
    work->asked.request = work->request;
    work->asked.parse = ask_parse_object;
    ask_group_add(&work->asked, machine_id, query, timeout_ms);
}

/* Answers the request if a machine has failed. */
static bool refuse_failure(const struct home_request *work)
{
    _cleanup_(strbuf_done) struct strbuf text = {0};

    NAME_MAP_FOREACH (const struct ask_result, result, &work->asked.results)
        if (result->json == NULL)
            strbuf_addf(&text, "%s%s: %.400s", text.size > 0 ? "; " : "",
                        hostname_of(work->request, name_map_name(result)),
                        result->error ?: "invalid response");
    if (text.size > 0)
        api_answer_error(work->request, 409, "%s", text.text);
    return text.size > 0;
}

static int check_verified(const struct api_request *request, const struct registry_home *home,
                          struct err *err)
{
    if (home == NULL || (home->backup_version == 0 && scheduler_rival(api_scheduler(request), home) == NULL))
        return 0;
    return err_set(err, -EBUSY, "the data of %s may be outdated since the restore: see fleetctl explain %s",
                   home->unit, home->unit);
}

/* ---- POST /moves ---- */

/* Names the data that stays behind. */
static int answer_move(struct api_request *request, const struct registry_move *move)
{
    json_t *json = move_json(request, move);

    for (size_t i = 0; i < move->group.units.count; i++) {
        const struct registry_unit *unit = registry_unit(api_registry(request), move->group.units.items[i]);
        const struct registry_home *home =
            unit != NULL ? registry_home_of(api_registry(request), unit) : NULL;
        const struct strlist *data = home != NULL   ? &home->data
                                     : unit != NULL ? &unit->requirements->state.written
                                                    : NULL;

        for (size_t j = 0; data != NULL && j < data->count; j++) {
            _cleanup_(freep) char *what = state_describe_data(data->items[j]), *text = NULL;

            if (state_is_within_any(data->items[j], &move->group.directories))
                continue;
            text =
                xasprintf("%s stays on %s, because %s %s", what, hostname_of(request, move->from), unit->name,
                          home != NULL ? "no longer uses it; a rollback will lack it" : "is not sticky");
            http_json_add_text(json, "warnings", text);
        }
    }
    return api_answer_json(request, json);
}

static int answer_begun(struct api_request *request, struct err *err)
{
    const struct registry_move *move = registry_move(api_registry(request), request->version);

    return move != NULL ? answer_move(request, move)
                        : err_set(err, -ESTALE, "the move has ended long ago: see fleetctl events");
}

/* The move that the request would begin. It borrows from 'work'. */
static struct registry_move preview_of(const struct home_request *work)
{
    struct registry_move move = {
        .group = work->group, .reason = (char *)"", .allows_setuid = work->allows_setuid};

    memcpy(move.from, work->from, sizeof move.from);
    memcpy(move.to, work->to, sizeof move.to);
    return move;
}

static void on_checked(struct api_request *request)
{
    struct home_request *work = request->work;
    const struct registry_move preview = preview_of(work);

    if (refuse_failure(work))
        return;
    if (work->is_dry_run)
        answer_move(request, &preview);
    else
        propose(work, MOVE_COPYING, answer_begun);
}

static int check_source(struct home_request *work, struct err *err)
{
    const struct registry *registry = api_registry(work->request);
    const struct registry_unit *unit = registry_unit(registry, work->unit);
    const struct registry_home *home = unit != NULL ? registry_home_of(registry, unit) : NULL;
    const char *rolling;

    if (home == NULL)
        return api_home_refuse_homeless(registry, work->unit, err);
    memcpy(work->from, home->machine_id, sizeof work->from);
    if (scheduler_machine_state(api_scheduler(work->request), work->from) == MACHINE_LOST)
        return err_set(err, -EBUSY, "its home, %s, is lost: bring it back, or use --copied or --empty",
                       registry_home_name(registry, home));
    if (move_group_find(registry, work->unit, &work->group, err) < 0)
        return -EBUSY;
    for (size_t i = 0; i < work->group.units.count; i++)
        if (check_verified(work->request, registry_recorded_home(registry, work->group.units.items[i]), err) <
            0)
            return -EBUSY;
    rolling = move_group_rolling_unit(registry, &work->group);
    return rolling != NULL
               ? err_set(err, -EBUSY, "%s is being rolled out: wait for the end, or pause it", rolling)
               : 0;
}

static int try_target(struct home_request *work, const char *machine_id, struct err *err)
{
    _cleanup_(freep) char *misfit =
        streq(machine_id, work->from) ? NULL
                                      : mover_misfit(api_scheduler(work->request), &work->group, machine_id);

    if (misfit != NULL)
        return err_set(err, -EBUSY, "%s", misfit);
    if (registry_check_new_move(api_registry(work->request), &work->group, machine_id, err) < 0)
        return -EBUSY;
    (void)snprintf(work->to, sizeof work->to, "%s", machine_id);
    return 0;
}

/* The machine that fits and has the fewest units, with those that are on their way. */
static int choose_target(struct home_request *work, struct err *err)
{
    const struct registry *registry = api_registry(work->request);
    size_t count, least = SIZE_MAX;
    const struct registry_machine *const *machines = registry_machines(registry, &count);
    struct err why = {"there is none"};

    for (size_t i = 0; i < count; i++) {
        size_t load = registry_index_count(registry, INDEX_ON_MACHINE, machines[i]->id);

        for (const struct registry_move *move = registry_open_moves(registry); move != NULL;
             move = move->next)
            load += move->phase < MOVE_INSTALLING && streq(move->to, machines[i]->id)
                        ? move->group.units.count
                        : 0;
        if (load < least && !streq(machines[i]->id, work->from) &&
            try_target(work, machines[i]->id, &why) == 0)
            least = load;
    }
    return least != SIZE_MAX ? 0
                             : err_set(err, -EBUSY, "%s fits on no other machine (%s)", work->unit, why.text);
}

static int begin(struct home_request *work, const char *to, struct err *err)
{
    const struct registry_move *move = registry_move_of(api_registry(work->request), work->unit);
    struct registry_move preview;
    int r;

    if (move != NULL && (to[0] == '\0' || streq(to, move->to)))
        return answer_move(work->request, move);
    r = check_source(work, err);
    if (r >= 0)
        r = to[0] != '\0' ? try_target(work, to, err) : choose_target(work, err);
    if (r < 0)
        return r;
    preview = preview_of(work);
    work->asked.done = on_checked;
    ask(work, work->from, &preview, MOVE_TASK_CHECK_SOURCE, CHECK_MS);
    ask(work, work->to, &preview, MOVE_TASK_CHECK_TARGET, CHECK_MS);
    if (work->asked.pending == 0)
        refuse_failure(work);
    return 0;
}

static int cancel(struct home_request *work, struct err *err)
{
    const struct registry_move *move = registry_move_of(api_registry(work->request), work->unit);

    if (move == NULL)
        return err_set(err, registry_unit(api_registry(work->request), work->unit) != NULL ? -EBUSY : -ENOENT,
                       "%s is not being moved", work->unit);
    if (move->phase == MOVE_INSTALLING)
        return err_set(err, -EBUSY, "it is too late, because %s is its home now: see fleetctl explain %s",
                       hostname_of(work->request, move->to), work->unit);
    work->move_id = move->id;
    return work->is_dry_run ? api_answer_done(work->request, err)
                            : propose(work, MOVE_DISCARDING, api_answer_done);
}

int api_moves_post(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    const char *to = "";
    bool cancels = false, is_dry_run = false, allows_setuid = false;
    const struct http_json_member members[] = {{"machineID", .text = &to},
                                               {"cancel", .flag = &cancels},
                                               {"dryRun", .flag = &is_dry_run},
                                               {"allowSetuid", .flag = &allows_setuid}};
    int r = home_request_begin(request, message, &body, err);
    struct home_request *work = request->work;

    if (r >= 0)
        r = http_json_read(body, members, ARRAY_SIZE(members), err);
    if (r < 0)
        return r;
    if (registry_level(api_registry(request)) < FEATURE_LEVEL_MOVES)
        return err_set(
            err, -EPROTO,
            "fleet copies data when all hosts run fleet %s or newer (fleetctl list-machines says which "
            "do not); until then, use --copied or --empty",
            level_row(FEATURE_LEVEL_MOVES)->version);
    if (allows_setuid && registry_level(api_registry(request)) < FEATURE_LEVEL_ALLOW_SETUID)
        return err_set(err, -EPROTO,
                       "--allow-setuid waits until all hosts run fleet %s or newer (fleetctl list-machines "
                       "says which do not)",
                       level_row(FEATURE_LEVEL_ALLOW_SETUID)->version);
    if (api_earlier(request) != NULL)
        return api_answer_earlier(request, cancels ? api_answer_done : answer_begun);
    work->is_dry_run = is_dry_run;
    work->allows_setuid = allows_setuid;
    return cancels ? cancel(work, err) : begin(work, to, err);
}

/* ---- POST /clean-moved ---- */

static int answer_purged(struct api_request *request, struct err *err)
{
    const struct home_request *work = request->work;

    return api_answer_json(request,
                           json_pack("{s:b}", "machineRemoved", name_map_count(&work->asked.results) == 0));
}

static void on_purged(struct api_request *request)
{
    if (!refuse_failure(request->work))
        propose(request->work, MOVE_FORGOTTEN, answer_purged);
}

static int check_sound(const struct api_request *request, const struct registry_home *home, struct err *err)
{
    const struct scheduler_report *report =
        scheduler_report(api_scheduler(request), home->machine_id, home->unit);
    const char *machine = registry_home_name(api_registry(request), home);

    if (scheduler_machine_state(api_scheduler(request), home->machine_id) != MACHINE_READY)
        return err_set(err, -EBUSY,
                       "%s, the home of %s, does not respond, so the old copy may be the only one", machine,
                       home->unit);
    if (copy_result(report) == JOB_RESULT_ERROR || copy_is_failing(report))
        return err_set(
            err, -EBUSY,
            "%s fails on %s, so the old copy may be the only good one: repair or unload the unit first",
            home->unit, machine);
    return check_verified(request, home, err);
}

/* The old copy stays while it may be the only one. After a rename, only the data leads to its home. */
static int check_spare(const struct api_request *request, const struct registry_move *move, struct err *err)
{
    const struct registry *registry = api_registry(request);
    bool has_destroyed = false;

    for (size_t i = 0; i < move->group.units.count; i++)
        has_destroyed = has_destroyed || registry_unit(registry, move->group.units.items[i]) == NULL;
    for (const struct registry_home *home = registry_first_home(registry); home != NULL;
         home = registry_next_home(registry, home))
        if ((strlist_has(&move->group.units, home->unit) ||
             (has_destroyed && state_overlaps(&home->data, &move->group.directories))) &&
            check_sound(request, home, err) < 0)
            return -EBUSY;
    return 0;
}

int api_clean_moved_begin(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    const int r = home_request_begin(request, message, &body, err);

    return r < 0 ? r
                 : http_json_get_count(body, "id", 0, &((struct home_request *)request->work)->move_id, err);
}

int api_clean_moved_ask(struct api_request *request, struct err *err)
{
    struct home_request *work = request->work;
    const struct registry_move *move = registry_move(api_registry(request), work->move_id);

    if (move == NULL || !strlist_has(&move->group.units, work->unit))
        return err_set(err, -ENOENT, "%s has no such move", work->unit);
    if (move->phase != MOVE_DONE)
        return err_set(err, -EBUSY, "%s has not put its copy aside yet: try again later",
                       hostname_of(request, move->from));
    if (check_spare(request, move, err) < 0)
        return -EBUSY;
    if (hostname_of(request, move->from) == move->from) /* The machine was removed. */
        return propose(work, MOVE_FORGOTTEN, answer_purged);
    request->proposed = true; /* From now on the machine may delete the copy. */
    work->asked.done = on_purged;
    ask(work, move->from, move, MOVE_TASK_PURGE, API_ORDER_WAIT_MS_MAX);
    if (work->asked.pending == 0)
        refuse_failure(work);
    return 0;
}
