/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/mirrors/kept.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/move/attempt.h"
#include "fleetd/scheduler/move/trial.h"
#include "fleetd/scheduler/state.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/machine_names.h"
#include "units/quadlet/quadlet.h"
#include "units/xfleet.h"

#define DEFAULT_VOLUME_ROOT "/var/lib/containers/storage/volumes/"

static const char *describe(const struct registry_move *move)
{
    if (move_is_mirror(move))
        return move->is_newer ? "a copy that is newer than the data with which the unit has started"
                              : "the copy of an earlier mirror, which may have data that the home lacks";
    if (move->kind == MOVE_RESTORE)
        return move->remark ?: "the data that a restore has replaced";
    return move_is_failover(move)
               ? "the data from before the failover, with the writes that the mirror lacked"
               : "the data that a kept copy has replaced";
}

/* Whether systemd keeps this state directory of the move's units below STATE_PRIVATE_ROOT. */
static bool is_private(const struct registry *registry, const struct registry_move *move,
                       const char *directory)
{
    for (size_t i = 0; i < move->group.units.count; i++) {
        const struct registry_unit *unit = registry_unit(registry, move->group.units.items[i]);
        _cleanup_(unit_file_freep) struct unit_file *file = NULL;

        if (unit == NULL || !strlist_has(&unit->requirements->state.directories, directory))
            continue;
        file = registry_content_parse(unit->content);
        return xfleet_is_true(unit_file_last(file, "Service", "DynamicUser"));
    }
    return false;
}

/* Adds the work directory (transfer/site.h) of one of the move's directories. */
static void add_path(const struct registry *registry, const struct registry_move *move, const char *directory,
                     struct strbuf *reason)
{
    const char *slash = strrchr(directory, '/'), *leaf = slash != NULL ? slash + 1 : directory;

    if (str_has_prefix(directory, QUADLET_VOLUME_PREFIX))
        strbuf_addf(reason, DEFAULT_VOLUME_ROOT ".fleet-move-%" PRIu64 "-%s (if Podman's volumes are there)",
                    move_work_id(move), directory + strlen(QUADLET_VOLUME_PREFIX));
    else
        strbuf_addf(reason, "%s%.*s.fleet-move-%" PRIu64 "-%s",
                    is_private(registry, move, directory) ? STATE_PRIVATE_ROOT : STATE_ROOT,
                    (int)(leaf - directory), directory, move_work_id(move), leaf);
}

/* A reason is short, so only the first directory gets its path. */
static void add_place(const struct registry *registry, const struct registry_move *move,
                      struct strbuf *reason)
{
    const struct strlist *directories = &move->group.directories;

    if (directories->count == 0) {
        strbuf_addf(reason, ".fleet-move-%" PRIu64 "-*", move_work_id(move));
        return;
    }
    add_path(registry, move, directories->items[0], reason);
    if (directories->count > 1)
        strbuf_addf(reason, " and in .fleet-move-%" PRIu64 "-* beside the unit's other data",
                    move_work_id(move));
}

/* The newest one below 'id'; NULL: there is none. */
static const struct registry_move *find_record(const struct scheduler *scheduler, const char *unit,
                                               uint64_t id)
{
    const struct registry_move *const lists[] = {registry_past_moves(scheduler->registry),
                                                 registry_mirrors(scheduler->registry)},
                                      *newest = NULL;

    for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
        for (const struct registry_move *move = lists[i]; move != NULL; move = move->next)
            if (move_has_kept_copy(move) && move->id < id && (newest == NULL || move->id > newest->id) &&
                streq(move_unit(move), unit))
                newest = move;
    return newest;
}

/* The same without the copies on removed machines. */
static const struct registry_move *find_copy(const struct scheduler *scheduler, const char *unit, uint64_t id)
{
    const struct registry_move *move = find_record(scheduler, unit, id);

    while (move != NULL && attempt_machine_is_removed(scheduler, move_keeper(move)))
        move = find_record(scheduler, unit, move->id);
    return move;
}

/* If the data has gone back twice, only the first copy has what was lost first. That of a failed release
 * comes last. NULL: there is no copy. */
static const struct registry_move *find_best(const struct scheduler *scheduler, const char *unit)
{
    const struct registry_move *best = find_copy(scheduler, unit, UINT64_MAX);

    for (const struct registry_move *copy = best; copy != NULL; copy = find_copy(scheduler, unit, copy->id))
        if (copy->is_newer || (kept_is_of_failed_release(best) && !kept_is_of_failed_release(copy)))
            best = copy;
    return best;
}

/* Whether the leader begins a return when the move's trial fails. */
static bool can_return(const struct scheduler *scheduler, const struct registry_move *move)
{
    return move->trial.count > 0 && !trial_is_void(scheduler, move) &&
           trial_check_return(scheduler, move, &(struct err){0}) == 0;
}

/* Whether it has left any copy that only "clean --what=moved" deletes. */
static bool has_old_copy(const struct registry *registry, const struct registry_move *move)
{
    if (move_is_mirror(move))
        return mirror_is_left(registry, move);
    return move->phase == MOVE_DONE && (!move_swaps_roles(move) || move->reason[0] != '\0');
}

static const char *label_of(const struct registry_move *move)
{
    if (move->kind == MOVE_POINT)
        return " (a restore point)";
    if (move->kind != MOVE_RESTORE)
        return "";
    if (move->remark == NULL)
        return " (from before a restore)";
    return kept_is_of_failed_release(move) ? " (of a failed release)" : " (with discarded writes)";
}

/* The value of "clean --what=" that deletes the copy, and as few others as possible. */
static const char *what_deletes(const struct registry_move *copy)
{
    return kept_is_of_failed_release(copy) ? "failed" : "moved";
}

/* Names the further copies that "clean" deletes with 'best'. A long reason loses its middle. So if they do
 * not fit, it begins with their number and the command that lists them. */
static void add_other_copies(const struct scheduler *scheduler, const char *unit,
                             const struct registry_move *best, struct strbuf *reason)
{
    const struct registry_move *const lists[] = {registry_past_moves(scheduler->registry),
                                                 registry_mirrors(scheduler->registry)};
    _cleanup_(strbuf_done) struct strbuf others = {0};
    _cleanup_(freep) char *list = NULL, *name = NULL, *rest = NULL;
    size_t count = 1;

    for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
        for (const struct registry_move *move = lists[i]; move != NULL; move = move->next)
            if (move != best && has_old_copy(scheduler->registry, move) &&
                (kept_is_of_failed_release(move) || !kept_is_of_failed_release(best)) &&
                strlist_has(&move->group.units, unit) &&
                !attempt_machine_is_removed(scheduler, move_keeper(move)))
                strbuf_addf(&others, "%s.fleet-move-%" PRIu64 "-* on %s%s", count++ > 1 ? ", " : "",
                            move_work_id(move), scheduler_hostname(scheduler, move_keeper(move)),
                            label_of(move));
    if (count == 1)
        return;
    list = xasprintf("; clean deletes all %zu copies (--dry-run lists them), so look also at %s", count,
                     others.text);
    if (reason->size + strlen(list) <= PROBLEM_REASON_MAX) {
        strbuf_add(reason, list);
        return;
    }
    name = problem_advice("%s", unit);
    rest = strbuf_take(reason);
    strbuf_addf(reason,
                "clean deletes all %zu copies (to list them: fleetctl clean --what=%s --dry-run %s); %s",
                count, what_deletes(best), name, rest);
}

/* A user who follows only the advice must not delete the best copy. Returns the advice; NULL: the usual one.
 */
static char *add_remedy(const struct scheduler *scheduler, const struct registry_unit *unit,
                        const struct registry_move *best, struct strbuf *reason, struct findings *out)
{
    const bool is_better =
        registry_level(scheduler->registry) >= FEATURE_LEVEL_RETURNS &&
        ((best->is_newer && move_is_mirror(best)) ||
         (move_is_failover(best) && trial_judge_unit(scheduler, unit, best->to, 0) == FATE_DOWN));
    _cleanup_(freep) char *move = problem_advice("fleetctl move %s", unit->name),
                          *revert = xasprintf("%s --kept=%" PRIu64, move, best->id),
                          *restore = problem_advice("fleetctl restore %s", unit->name),
                          *clean = problem_kind_advice(PROBLEM_OLD_DATA_KEPT, unit->name);

    if (is_better && best->trial.count > 0)
        out->depends_on_time = true;
    if (is_better && !registry_trusts_machine(scheduler->registry, move_keeper(best)))
        strbuf_add(reason, "that machine is not trusted, so check the copy first; ");
    if (registry_move_of(scheduler->registry, unit->name) != NULL ||
        (is_better && can_return(scheduler, best))) {
        out->depends_on_time = true;
        strbuf_add(reason, "wait for the end of the unit's move, which may need that copy");
        return problem_advice("fleetctl status %s", unit->name);
    }
    if (scheduler_machine_state(scheduler, move_keeper(best)) == MACHINE_LOST) {
        strbuf_addf(reason, "that machine is lost; if it will not return, run: fleetctl remove-machine %s",
                    registry_machine_argument(scheduler->registry, move_keeper(best)));
        return xstrdup("fleetctl list-machines");
    }
    if (is_better) {
        strbuf_addf(reason,
                    "to run on that copy, without what the unit has written since: %s; to delete it: %s",
                    revert, clean);
        return TAKE_PTR(revert);
    }
    if (best->kind == MOVE_RESTORE && best->remark == NULL)
        strbuf_addf(reason, "to return to it: %s --undo=%" PRIu64 "; or ", restore, best->restore_id);
    strbuf_add(reason, "save what you need from it, and delete it");
    return kept_is_of_failed_release(best) ? problem_advice("fleetctl clean --what=failed %s", unit->name)
                                           : NULL;
}

bool kept_find_problem(const struct scheduler *scheduler, const struct registry_unit *unit,
                       struct findings *out)
{
    const struct registry_move *best = find_best(scheduler, unit->name);
    struct strbuf reason = {0};
    struct finding *finding;
    char *advice;

    if (best == NULL && out != NULL && find_record(scheduler, unit->name, UINT64_MAX) != NULL)
        out->depends_on_time = true; /* Its machine may join again. */
    if (best == NULL || out == NULL)
        return best != NULL;
    strbuf_addf(&reason, "%s keeps %s, in ", scheduler_hostname(scheduler, move_keeper(best)),
                describe(best));
    add_place(scheduler->registry, best, &reason);
    strbuf_add(&reason, "; ");
    advice = add_remedy(scheduler, unit, best, &reason, out);
    add_other_copies(scheduler, unit->name, best, &reason);
    finding = findings_add(out, PROBLEM_OLD_DATA_KEPT, "", strbuf_take(&reason));
    finding->advice = advice;
    for (const struct registry_move *copy = find_copy(scheduler, unit->name, UINT64_MAX); copy != NULL;
         copy = find_copy(scheduler, unit->name, copy->id))
        if (!kept_is_of_failed_release(copy)) /* Each part is an alert. */
            strlist_take(&finding->parts, xasprintf("%" PRIu64, copy->id));
    out->depends_on_time =
        out->depends_on_time || copy_is_failing(scheduler_report(scheduler, unit->target, unit->name));
    return true;
}
