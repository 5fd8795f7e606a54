/* SPDX-License-Identifier: Apache-2.0 */
/* POST /clean-moved deletes the old copy that a move has left, and forgets the move. First it asks the
 * present homes whether they have the data. The old home makes the other checks (transfer/site.h).
 */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/machines/machines.h"
#include "fleetd/api/move/request.h"
#include "fleetd/api/routes.h"
#include "fleetd/scheduler/copy_state.h"
#include "protocol/move_task.h"

static int go_on(struct home_request *work, struct err *err);

static int answer_purged(struct api_request *request, struct err *err)
{
    const struct home_request *work = request->work;
    json_t *json = json_pack("{s:b}", "machineRemoved", name_map_count(&work->asked.results) == 0);

    move_request_warn_of_older(request, json, work->from, "whether an old copy is in use or has changed");
    return api_answer_json(request, json);
}

/* The leader has the rest of a mirror deleted, which is on its former home. */
static int forget(struct home_request *work)
{
    const struct registry_move *move = registry_move(api_registry(work->request), work->move_id);

    if (work->is_dry_run)
        return answer_purged(work->request, NULL);
    return move_request_propose(work, move != NULL && move_is_mirror(move) ? MOVE_OBSOLETE : MOVE_FORGOTTEN,
                                answer_purged);
}

static void on_purged(struct api_request *request)
{
    if (!move_request_refuse_failure(request->work))
        forget(request->work);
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

static bool has_destroyed_unit(const struct registry *registry, const struct registry_move *move)
{
    for (size_t i = 0; i < move->group.units.count; i++)
        if (registry_unit(registry, move->group.units.items[i]) == NULL)
            return true;
    return false;
}

/* The old copy stays while it may be the only one. After a rename, only the data leads to its home. */
static int check_spare(const struct api_request *request, const struct registry_move *move, struct err *err)
{
    const struct registry *registry = api_registry(request);
    const bool has_destroyed = has_destroyed_unit(registry, move);

    for (const struct registry_home *home = registry_first_home(registry); home != NULL;
         home = registry_next_home(registry, home))
        if ((strlist_has(&move->group.units, home->unit) ||
             (has_destroyed && state_overlaps(&home->data, &move->group.directories))) &&
            check_sound(request, home, err) < 0)
            return -EBUSY;
    return 0;
}

static int purge(struct home_request *work, const struct registry_move *move)
{
    Fleet__MoveTask task = FLEET__MOVE_TASK__INIT;

    task.kind = MOVE_TASK_PURGE;
    task.lacking = work->directories.items;
    task.n_lacking = work->directories.count;
    task.forces = work->forces;
    work->request->proposed = !work->is_dry_run; /* From now on the machine may delete the copy. */
    work->asked.done = on_purged;
    move_request_ask(work, move_keeper(move), move, task, API_ORDER_WAIT_MS_MAX);
    if (work->asked.pending == 0)
        move_request_refuse_failure(work);
    return 0;
}

/* ---- what the present homes have ---- */

/* NULL: a user has deleted the data, or has given it up. */
static const struct registry_home *
find_home(const struct registry *registry, const struct registry_move *move, const struct strlist *directory)
{
    const struct registry_home *heir = NULL;

    for (const struct registry_home *home = registry_first_home(registry); home != NULL;
         home = registry_next_home(registry, home)) {
        if (!state_overlaps(&home->data, directory))
            continue;
        if (strlist_has(&move->group.units, home->unit))
            return home;
        if (has_destroyed_unit(registry, move) && (heir == NULL || streq(home->machine_id, move->to)))
            heir = home;
    }
    return heir;
}

/* An empty directory may have been empty on the old home, too. That machine can tell, unless it is older. */
static int take_finding(struct home_request *work, const struct registry_move *move, const json_t *found,
                        struct err *err)
{
    const size_t index = work->looked_count++;
    const json_t *has_data = json_object_iter_value(json_object_iter((json_t *)found));
    _cleanup_(freep) char *what = state_describe_data(move->group.directories.items[index]);

    if (json_is_true(has_data))
        return 0;
    strlist_add(&work->directories, move->group.directories.items[index]);
    if (index >= move->group.required_count ||
        (has_data != NULL && !move_request_is_older(work->request, move_keeper(move))))
        return 0;
    return err_set(
        err, -EBUSY, "%s %s %s, so the old copy on %s may be the only one: restore the data, or use --force",
        move_request_hostname(work->request, work->to), has_data == NULL ? "lacks" : "has no data in", what,
        move_request_hostname(work->request, move_keeper(move)));
}

static void on_looked(const Fleet__HostReply *reply, const char *why, void *data)
{
    struct home_request *work = data;
    const struct registry_move *move = registry_move(api_registry(work->request), work->move_id);
    _cleanup_(http_json_decrefp) json_t *found = NULL;
    struct err err = {0};
    int r = home_request_read_look(work, reply, why, &found, &err);

    if (r >= 0 && move != NULL)
        r = take_finding(work, move, found, &err);
    if (r >= 0)
        r = go_on(work, &err);
    if (r < 0)
        api_answer_failure(work->request, r, &err);
}

/* Asks for the next directory, because each one may have another home by now. Then deletes the copy. */
static int go_on(struct home_request *work, struct err *err)
{
    struct api_request *request = work->request;
    const struct registry_move *move = registry_move(api_registry(request), work->move_id);

    if (move == NULL || !strlist_has(&move->group.units, work->unit))
        return err_set(err, -ENOENT, "%s has no such move", work->unit);
    if (move_is_mirror(move) && !mirror_is_left(api_registry(request), move))
        return err_set(err, -EBUSY, "that is the present mirror of %s", work->unit);
    if (move->kind == MOVE_POINT &&
        registry_check_points(api_registry(request), &move->group, MOVE_PLAIN, err) < 0)
        return -EBUSY;
    if (move->phase != MOVE_DONE && !move_is_mirror(move))
        return err_set(err, -EBUSY, "%s has not put its copy aside yet: try again later",
                       move_request_hostname(request, move_keeper(move)));
    for (const struct registry_move *open = registry_open_moves(api_registry(request)); open != NULL;
         open = open->next)
        if (!move_sends_data(open) && move_awaits_install(open) && open->mirror_id == move->id)
            return err_set(err, -EBUSY, "%s " MOVE_IS_BUSY, move_unit(open), move_unit(open));
    if (check_spare(request, move, err) < 0)
        return -EBUSY;
    if (api_find_machine(api_registry(request), move_keeper(move), NULL, &(struct err){0}) < 0) /* Removed. */
        return forget(work);
    memcpy(work->from, move_keeper(move), sizeof work->from);
    for (; work->looked_count < move->group.directories.count && !work->forces; work->looked_count++) {
        const struct strlist one = {.items = &move->group.directories.items[work->looked_count], .count = 1};
        const struct registry_home *home = find_home(api_registry(request), move, &one);

        if (home != NULL) {
            memcpy(work->to, home->machine_id, sizeof work->to);
            return home_request_look(work, &one, on_looked, err);
        }
    }
    return purge(work, move);
}

/* ---- what restores have displaced ---- */

static void respond_swept(struct home_request *work)
{
    api_answer_json(work->request, TAKE_PTR(work->response));
}

/* A copy on a former home may be the only one, unless the present home has data of that name. */
static void sweep_spare(struct home_request *work, const Fleet__HostReply *reply)
{
    _cleanup_(strlist_done) struct strlist all = work->directories;
    _cleanup_(http_json_decrefp) json_t *found = NULL;

    work->directories = (struct strlist){0};
    (void)home_request_read_look(work, reply, NULL, &found, NULL);
    for (size_t i = 0; i < all.count; i++) {
        _cleanup_(freep) char *what = state_describe_data(all.items[i]);

        if (json_is_true(json_object_get(found, what)))
            strlist_add(&work->directories, all.items[i]);
    }
    home_request_sweep(work, reply, respond_swept);
}

static void on_displaced_deleted(const Fleet__HostReply *reply, const char *why, void *data)
{
    struct home_request *work = data;

    work->ask = NULL;
    if (reply == NULL)
        api_answer_error(work->request, 504, "outcome unknown: %s; repeat the command", why);
    else if (reply->error[0] != '\0')
        api_answer_error(work->request, 409, "%s", reply->error);
    else
        sweep_spare(work, reply);
}

/* These copies have no record, and most units have none. So an obstacle is only a warning. */
static int delete_displaced(struct home_request *work)
{
    struct api_request *request = work->request;
    const struct registry *registry = api_registry(request);
    const struct registry_home *home = registry_recorded_home(registry, work->unit);
    struct err why = {0};
    int r;

    /* An older machine would delete the present data. */
    if (home == NULL || registry_level(registry) < FEATURE_LEVEL_DISPLACED)
        return api_answer_json(request, json_object());
    memcpy(work->from, home->machine_id, sizeof work->from);
    home_request_find_directories(work);
    r = registry_move_of(registry, work->unit) != NULL ? err_set(&why, -EBUSY, "the unit is being moved")
                                                       : check_sound(request, home, &why);
    if (r >= 0)
        r = home_request_clean(work, true, on_displaced_deleted, &why);
    request->proposed = r >= 0 && !work->is_dry_run;
    if (r >= 0)
        return 0;
    (void)err_prefix(&why, r, "any data that a restore has displaced stays");
    return api_answer_json(request, json_pack("{s:[o]}", "warnings", http_json_text(why.text)));
}

/* ---- the request ---- */

int api_clean_moved_begin(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    int r = home_request_begin(request, message, &body, err);
    struct home_request *work = request->work;

    if (r >= 0)
        r = home_request_read_clean(work, body, err);
    return r < 0 ? r : http_json_get_count(body, "id", 0, &work->move_id, err);
}

int api_clean_moved_ask(struct api_request *request, struct err *err)
{
    struct home_request *work = request->work;

    return work->with_displaced ? delete_displaced(work) : go_on(work, err);
}
