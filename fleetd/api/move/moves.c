/* SPDX-License-Identifier: Apache-2.0 */
/* /moves lists, begins and cancels moves that copy a unit's state (raftstore/registry/move/moves.h). */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/applications/needed_by.h"
#include "fleetd/api/move/request.h"
#include "fleetd/api/routes.h"
#include "fleetd/scheduler/homes/left_behind.h"
#include "fleetd/scheduler/mirrors/failover.h"
#include "fleetd/scheduler/mirrors/kept.h"
#include "fleetd/scheduler/move/dependencies.h"
#include "fleetd/scheduler/move/fit.h"
#include "fleetd/scheduler/move/mover.h"
#include "fleetd/scheduler/move/returns.h"
#include "fleetd/scheduler/move/start_needs.h"
#include "protocol/move_task.h"
#include "units/name.h"

#define TARGETS_MAX 8u /* After this number of refusals, a request tries no further machine. */

static const char *const kinds[MOVE_KIND_COUNT] = {
    [MOVE_TO_MIRROR] = "to-mirror", [MOVE_SWITCHOVER] = "to-mirror", [MOVE_FAILOVER] = "failover",
    [MOVE_TAKEOVER] = "failover",   [MOVE_REVERT] = "revert",        [MOVE_RESTORE] = "restore",
    [MOVE_POINT] = "restore-point",
};

static void set_loss(json_t *json, uint64_t loss_ms)
{
    _cleanup_(freep) char *text = move_describe_loss(loss_ms);

    http_json_set_text(json, "loss", text);
    if (loss_ms != MOVE_LOSS_UNKNOWN)
        http_json_set_count(json, "lossSeconds", (loss_ms + 999) / 1000);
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
    http_json_set_text(json, "phase", move_phase_to_string(move_is_mirror(move) ? MOVE_KEPT : move->phase));
    http_json_set_text(json, "status", !move_is_local(move) ? status : "");
    http_json_set_text(json, "reason", move_is_mirror(move) ? "" : move->reason);
    http_json_set_text(json, "kind", kinds[move->kind]);
    if (move_is_local(move))
        http_json_set_count(json, "restoreID", move->restore_id);
    http_json_set_if_true(json, "ofFailedRelease", kept_is_of_failed_release(move));
    if (move->trial.count > 0)
        json_object_set_new(json, "onTrial", json_true());
    http_json_set_text(json, "returnObstacle", returns_obstacle(api_scheduler(request), move) ?: "");
    http_json_set_nonzero(json, "undoes", move->undoes);
    http_json_set_text(json, "remark", move->remark ?: "");
    if (move_is_failover(move) && move->phase != MOVE_STOPPING && move->phase != MOVE_FAILED)
        set_loss(json, move->loss_ms);
    http_json_set_nonzero(json, "pass", progress.pass);
    http_json_set_nonzero(json, "doneBytes", progress.done_bytes);
    http_json_set_nonzero(json, "totalBytes", progress.total_bytes);
    return json;
}

int api_moves_get(struct api_request *request, struct err *err)
{
    const struct registry_move *const lists[] = {registry_past_moves(api_registry(request)),
                                                 registry_open_moves(api_registry(request)),
                                                 registry_mirrors(api_registry(request))};
    const char *name = api_query(request, "unit");
    const bool wants_mirrors = streq(api_query(request, "mirrors"), "yes");
    json_t *moves = json_array();

    for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
        for (const struct registry_move *move = lists[i]; move != NULL; move = move->next)
            if ((name[0] == '\0' || strlist_has(&move->group.units, name)) &&
                (!move_is_mirror(move) || mirror_is_left(api_registry(request), move) ||
                 (wants_mirrors && move->phase == MOVE_MIRRORING)))
                json_array_append_new(moves, move_json(request, move));
    return api_answer_json(request, json_pack("{s:o}", "moves", moves));
}

/* ---- POST /moves ---- */

/* The registry does not know the host's own units, nor the dependencies that the host's drop-ins add. */
static void warn_of_dependents(const struct home_request *work, json_t *json)
{
    const struct ask_result *result = ask_group_result(&work->asked, work->from);
    const json_t *names = result != NULL ? json_object_get(result->json, "dependents") : NULL;

    for (size_t i = 0; i < json_array_size(names) && i < MOVE_DEPENDENTS_MAX; i++) {
        const char *name = json_string_value(json_array_get(names, i));
        _cleanup_(freep) char *text = NULL;

        if (name == NULL || unit_name_check(name, NULL) < 0)
            continue;
        text = xasprintf(
            "%s depends on a unit that moves, so systemd stops it on %s, and nothing starts it again", name,
            move_request_hostname(work->request, work->from));
        http_json_add_text(json, "warnings", text);
    }
}

/* The loss is final only with the commit. */
static void describe_takeover(const struct api_request *request, const struct registry_move *move,
                              json_t *json)
{
    const struct failover failover = failover_judge(
        api_scheduler(request), registry_move(api_registry(request), move->mirror_id), move_unit(move), true);

    set_loss(json, failover.loss_ms);
    if (failover.warning.text[0] != '\0')
        http_json_add_text(json, "warnings", failover.warning.text);
}

/* Names the data and the units that stay behind. */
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
        _cleanup_(freep) char *loose = left_behind_describe(api_registry(request), unit);

        if (loose != NULL) {
            _cleanup_(freep) char *text =
                xasprintf("%s, because it is in no StateDirectory= of %s", loose, move->group.units.items[i]);

            http_json_add_text(json, "warnings", text);
        }
        for (size_t j = 0; data != NULL && j < data->count; j++) {
            _cleanup_(freep) char *what = state_describe_data(data->items[j]), *text = NULL;

            if (state_is_within_any(data->items[j], &move->group.directories))
                continue;
            text = xasprintf("%s stays on %s, because %s %s", what,
                             move_request_hostname(request, move->from), unit->name,
                             home != NULL ? "no longer uses it; a rollback will lack it" : "is not sticky");
            http_json_add_text(json, "warnings", text);
        }
    }
    if (move_is_failover(move) && move->phase == MOVE_STOPPING)
        describe_takeover(request, move, json);
    warn_of_dependents(request->work, json);
    needed_by_warn(json, api_registry(request), &move->group.units);
    move_request_warn_of_older(request, json, move->from, "whether other processes use the data");
    move_request_warn_of_older(request, json, move->to,
                               "whether the units can start there, and keeps no disk space free");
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
    const struct registry_move *mirror = registry_mirror_of(api_registry(work->request), work->unit);
    struct registry_move move = {
        .group = work->group, .reason = (char *)"", .allows_setuid = work->allows_setuid};

    if (work->kind != MOVE_PLAIN) {
        move.kind = work->kind;
        move.phase = MOVE_STOPPING;
        move.mirror_id = work->kept_id ?: mirror->id;
    }
    memcpy(move.from, work->from, sizeof move.from);
    memcpy(move.to, work->to, sizeof move.to);
    return move;
}

static int check_source(struct home_request *work, struct err *err)
{
    const struct registry *registry = api_registry(work->request);
    const struct registry_unit *unit = registry_unit(registry, work->unit);
    const struct registry_home *home = unit != NULL ? registry_home_of(registry, unit) : NULL;
    _cleanup_(freep) char *broken = NULL;
    const char *rolling;

    if (home == NULL)
        return api_home_refuse_homeless(registry, work->unit, err);
    memcpy(work->from, home->machine_id, sizeof work->from);
    if (scheduler_machine_state(api_scheduler(work->request), work->from) == MACHINE_LOST)
        return err_set(err, -EBUSY, "its home, %s, is lost: bring it back, or use %s",
                       registry_home_name(registry, home),
                       registry_mirror_of(registry, work->unit) != NULL ? "--mirror" : "--copied or --empty");
    if (scheduler_machine_state(api_scheduler(work->request), work->from) == MACHINE_EXPECTED)
        return err_set(err, -EBUSY,
                       "its home, %s, has not connected to the new leader yet: try again in a few seconds",
                       registry_home_name(registry, home));
    if (move_group_find(registry, work->unit, &work->group, err) < 0 ||
        move_group_check_complete(registry, &work->group, err) < 0)
        return -EBUSY;
    for (size_t i = 0; i < work->group.units.count; i++)
        if (move_request_check_verified(
                work->request, registry_recorded_home(registry, work->group.units.items[i]), err) < 0)
            return -EBUSY;
    broken = move_broken_dependency(registry, &work->group, work->from);
    if (broken != NULL)
        return err_set(err, -EBUSY, "%s", broken);
    rolling = move_group_rolling_unit(registry, &work->group);
    return rolling != NULL
               ? err_set(err, -EBUSY, "%s is being rolled out: wait for the end, or pause it", rolling)
               : 0;
}

static int try_target(struct home_request *work, const char *machine_id, struct err *err)
{
    _cleanup_(freep) char *misfit = streq(machine_id, work->from)
                                        ? NULL
                                        : move_misfit(api_scheduler(work->request), &work->group, machine_id);

    if (strlist_has(&work->refusers, machine_id))
        return -EBUSY;
    if (misfit != NULL)
        return err_set(err, -EBUSY, "%s", misfit);
    if (registry_check_new_move(api_registry(work->request), &work->group, machine_id, err) < 0)
        return -EBUSY;
    (void)snprintf(work->to, sizeof work->to, "%s", machine_id);
    return 0;
}

/* Its mirror; or else the machine that fits and has the fewest units, with those that are on their way. */
static int choose_target(struct home_request *work, struct err *err)
{
    const struct registry *registry = api_registry(work->request);
    size_t count, least = SIZE_MAX;
    const struct registry_machine *const *machines = registry_machines(registry, &count);
    const struct registry_move *mirror = registry_mirror_of(registry, work->unit);
    struct err why = {"there is none"};

    if (mirror != NULL && try_target(work, mirror->to, &why) == 0)
        return 0;
    for (size_t i = 0; i < count; i++) {
        size_t load = registry_index_count(registry, INDEX_ON_MACHINE, machines[i]->id);

        for (const struct registry_move *move = registry_open_moves(registry); move != NULL;
             move = move->next)
            load +=
                move_awaits_commit(move) && streq(move->to, machines[i]->id) ? move->group.units.count : 0;
        if (load < least && !streq(machines[i]->id, work->from) &&
            try_target(work, machines[i]->id, &why) == 0)
            least = load;
    }
    return least != SIZE_MAX ? 0
                             : err_set(err, -EBUSY, "%s fits on no other machine (%s)", work->unit,
                                       work->refusers.count > 0 ? work->refusals.text : why.text);
}

static int begin(struct home_request *work, const char *to, struct err *err);

/* If only a target of fleet's own choice has failed its check, tries the next one. */
static bool tries_next_target(struct home_request *work)
{
    const struct ask_result *source = ask_group_result(&work->asked, work->from),
                            *target = ask_group_result(&work->asked, work->to);
    struct err err = work->refusals;

    if (!work->chooses_target || source->json == NULL || target->json != NULL ||
        work->refusers.count >= TARGETS_MAX)
        return false;
    (void)err_set(&work->refusals, -EBUSY, "%s%s%s: %.300s", err.text, err.text[0] != '\0' ? "; " : "",
                  move_request_hostname(work->request, work->to), target->error ?: "invalid response");
    strlist_add(&work->refusers, work->to);
    ask_group_done(&work->asked);
    move_group_done(&work->group);
    if (begin(work, "", &err) < 0)
        api_answer_failure(work->request, -EBUSY, &err);
    return true;
}

static int propose_or_preview(struct home_request *work)
{
    const struct registry_move preview = preview_of(work);

    return work->is_dry_run ? answer_move(work->request, &preview)
                            : move_request_propose(work, MOVE_COPYING, answer_begun);
}

static void on_checked(struct api_request *request)
{
    if (!tries_next_target(request->work) && !move_request_refuse_failure(request->work))
        propose_or_preview(request->work);
}

static int begin(struct home_request *work, const char *to, struct err *err)
{
    const struct registry_move *move = registry_move_of(api_registry(work->request), work->unit);
    const struct registry_move *mirror = registry_mirror_of(api_registry(work->request), work->unit);
    Fleet__MoveTask task = FLEET__MOVE_TASK__INIT;
    _cleanup_(strlist_done) struct strlist needs = {0};
    struct registry_move preview;
    int r;

    work->chooses_target = to[0] == '\0';
    if (move != NULL && (work->chooses_target || streq(to, move->to)))
        return answer_move(work->request, move);
    r = check_source(work, err);
    if (r >= 0)
        r = work->chooses_target ? choose_target(work, err) : try_target(work, to, err);
    if (r < 0)
        return r;
    preview = preview_of(work);
    work->asked.done = on_checked;
    task.kind = MOVE_TASK_CHECK_SOURCE;
    move_request_ask(work, work->from, &preview, task, MOVE_CHECKS_MS);
    start_needs_find(api_registry(work->request), &work->group, false, &needs);
    task.kind = MOVE_TASK_CHECK_TARGET;
    task.forces = mirror != NULL && streq(mirror->to, work->to) &&
                  start_prepares_data(api_registry(work->request), &work->group);
    task.needs = needs.items;
    task.n_needs = needs.count;
    move_request_ask(work, work->to, &preview, task, MOVE_CHECKS_MS);
    if (work->asked.pending == 0)
        move_request_refuse_failure(work);
    return 0;
}

/* The move waits for the end of the home's lease. It does not wait for a home that may be about to return. */
static int take_over(struct home_request *work, const char *to, struct err *err)
{
    const struct registry *registry = api_registry(work->request);
    const struct registry_move *mirror = registry_mirror_of(registry, work->unit),
                               *move = registry_move_of(registry, work->unit);
    const struct failover failover = failover_judge(api_scheduler(work->request), mirror, work->unit, true);
    enum machine_state state;

    if (move != NULL && move_is_failover(move))
        return answer_move(work->request, move);
    if (registry_unit(registry, work->unit) == NULL)
        return api_home_refuse_homeless(registry, work->unit, err);
    if (mirror == NULL)
        return err_set(err, -EBUSY, "%s", failover.why.text);
    state = scheduler_machine_state(api_scheduler(work->request), mirror->from);
    for (const struct registry_move *kept = registry_mirrors(registry);
         kept != NULL && state == MACHINE_READY; kept = kept->next)
        if (kept->phase == MOVE_KEPT && kept->is_newer && strlist_has(&kept->group.units, work->unit))
            return err_set(err, -EBUSY,
                           "its present mirror has the older data, too: use --kept=%" PRIu64
                           " for the newer copy, or delete that first with clean --what=moved",
                           kept->id);
    if (failover.verdict == FAILOVER_BLOCKED || state == MACHINE_EXPECTED || state == MACHINE_SUSPECTED)
        return err_set(err, -EBUSY, "%s%s", failover.why.text,
                       failover.verdict == FAILOVER_SOON ? ": try again in a few seconds" : "");
    if (to[0] != '\0' && !streq(to, mirror->to))
        return err_set(err, -EBUSY, "its mirror is on %s: leave the machine out",
                       move_request_hostname(work->request, mirror->to));
    if (move_group_find(registry, work->unit, &work->group, err) < 0 ||
        registry_check_target(registry, &work->group, mirror->to, err) < 0)
        return -EBUSY;
    memcpy(work->from, mirror->from, sizeof work->from);
    memcpy(work->to, mirror->to, sizeof work->to);
    return propose_or_preview(work);
}

static void on_copy_described(struct api_request *request)
{
    struct home_request *work = request->work;

    if (move_request_refuse_failure(work))
        return;
    if (json_integer_value(json_object_get(ask_group_result(&work->asked, work->to)->json, "hasCopy")) == 0)
        api_answer_error(request, 409, "the kept copy on %s is missing or incomplete",
                         move_request_hostname(request, work->to));
    else
        propose_or_preview(work);
}

static int revert(struct home_request *work, const char *to, struct err *err)
{
    const struct registry *registry = api_registry(work->request);
    const struct registry_move *kept =
        registry_restore_of(registry, work->unit, work->kept_id) ?: registry_move(registry, work->kept_id);
    Fleet__MoveTask task = FLEET__MOVE_TASK__INIT;
    struct registry_move preview;

    if (registry_level(registry) < FEATURE_LEVEL_RETURNS)
        return err_set(
            err, -EPROTO,
            "--kept waits until all hosts run fleet %s or newer (fleetctl list-machines says which do not)",
            level_row(FEATURE_LEVEL_RETURNS)->version);
    if (check_source(work, err) < 0 || registry_check_revert(registry, &work->group, kept, err) < 0 ||
        try_target(work, move_keeper(kept), err) < 0)
        return -EBUSY;
    if (to[0] != '\0' && !streq(to, work->to))
        return err_set(err, -EBUSY, "that copy is on %s: leave the machine out",
                       move_request_hostname(work->request, work->to));
    preview = preview_of(work);
    task.kind = MOVE_TASK_LOOK;
    work->asked.done = on_copy_described;
    move_request_ask(work, work->to, &preview, task, MOVE_CHECKS_MS);
    if (work->asked.pending == 0)
        move_request_refuse_failure(work);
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
                       move_request_hostname(work->request, move->to), work->unit);
    work->move_id = move->id;
    return work->is_dry_run ? api_answer_done(work->request, err)
                            : move_request_propose(work, MOVE_DISCARDING, api_answer_done);
}

int api_moves_post(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    const char *to = "";
    bool cancels = false, is_dry_run = false, allows_setuid = false, takes_over = false;
    uint64_t kept_id = 0;
    const struct http_json_member members[] = {
        {"kept", .count = &kept_id},     {"machineID", .text = &to},
        {"cancel", .flag = &cancels},    {"mirror", .flag = &takes_over},
        {"dryRun", .flag = &is_dry_run}, {"allowSetuid", .flag = &allows_setuid}};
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
    if (cancels)
        return cancel(work, err);
    work->kept_id = kept_id;
    work->kind = kept_id != 0 ? MOVE_REVERT : takes_over ? MOVE_TAKEOVER : MOVE_PLAIN;
    return (kept_id != 0 ? revert : takes_over ? take_over : begin)(work, to, err);
}
