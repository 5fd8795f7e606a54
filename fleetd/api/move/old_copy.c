/* SPDX-License-Identifier: Apache-2.0 */
/* POST /clean-moved deletes the old copy that a move has left, and forgets the move. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/move/request.h"
#include "fleetd/api/routes.h"
#include "fleetd/scheduler/copy_state.h"
#include "protocol/move_task.h"

static int answer_purged(struct api_request *request, struct err *err)
{
    const struct home_request *work = request->work;

    return api_answer_json(request,
                           json_pack("{s:b}", "machineRemoved", name_map_count(&work->asked.results) == 0));
}

static void on_purged(struct api_request *request)
{
    if (!move_request_refuse_failure(request->work))
        move_request_propose(request->work, MOVE_FORGOTTEN, answer_purged);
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
    return move_request_check_verified(request, home, err);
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
    Fleet__MoveTask task = FLEET__MOVE_TASK__INIT;

    if (move == NULL || !strlist_has(&move->group.units, work->unit))
        return err_set(err, -ENOENT, "%s has no such move", work->unit);
    if (move->phase != MOVE_DONE)
        return err_set(err, -EBUSY, "%s has not put its copy aside yet: try again later",
                       move_request_hostname(request, move->from));
    if (check_spare(request, move, err) < 0)
        return -EBUSY;
    if (move_request_hostname(request, move->from) == move->from) /* The machine was removed. */
        return move_request_propose(work, MOVE_FORGOTTEN, answer_purged);
    request->proposed = true; /* From now on the machine may delete the copy. */
    work->asked.done = on_purged;
    task.kind = MOVE_TASK_PURGE;
    move_request_ask(work, move->from, move, task, API_ORDER_WAIT_MS_MAX);
    if (work->asked.pending == 0)
        move_request_refuse_failure(work);
    return 0;
}
