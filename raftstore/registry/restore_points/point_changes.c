/* SPDX-License-Identifier: Apache-2.0 */
/* The command ChangePoint: the leader takes a restore point to its next phase, or a user begins a return
 * (points.h). Also what other commands and a new history do to the points. */
#include <config.h>

#include <errno.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/restore_points/failures.h"
#include "raftstore/registry/restore_points/store.h"
#include "raftstore/registry/state.h"

#define RESTORED "the cluster was restored during the update"

static void note(struct registry *registry, const struct registry_point *point, enum registry_event_kind kind,
                 const char *text, const char *reason)
{
    registry_note(registry, kind, point->unit, "", "release %u: %s%s%s", point->release, text,
                  reason[0] != '\0' ? ": " : "", reason);
}

/* ---- a user's return ---- */

static int check_units(const struct registry *registry, const struct registry_point *point, bool is_forced,
                       struct err *err)
{
    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units) {
        const char *name = name_map_name(entry);
        const struct registry_unit *unit = registry_unit(registry, name);

        if (entry->hash[0] == '\0')
            continue;
        if (unit == NULL && entry->state != UNIT_STATE_INACTIVE && !is_forced)
            return err_set(err, -ESTALE,
                           "%s has been removed since, and does not come back: use --force, and then apply "
                           "the earlier files",
                           name);
        if (unit != NULL && point_earlier_content(registry, point, unit) == NULL)
            return err_set(
                err, -ESTALE,
                "%s was created again, so its history lacks the earlier unit file: apply that file "
                "first, with --force",
                name);
        if (registry_move_of(registry, name) != NULL)
            return err_set(err, -EBUSY, "%s " MOVE_IS_BUSY, name, name);
    }
    return 0;
}

static int plan_later_return(const struct registry *registry, const struct registry_point *point,
                             bool may_discard, bool is_forced, struct err *err)
{
    const char *name = point_application_name(registry, point->set);

    if (registry_open_point(registry, point->set) != NULL)
        return err_set(err, -EBUSY, POINT_IS_BUSY, name, name);
    if (!may_discard)
        return err_set(err, -EPERM, "a return would discard the writes since release %u: use --with-state",
                       point->release);
    for (size_t i = 0; i < point->part_count; i++) {
        const struct registry_move *part = point_part(registry, point, i);

        if (part != NULL && registry_move_of(registry, move_unit(part)) != NULL)
            return err_set(err, -EBUSY, "%s " MOVE_IS_BUSY, move_unit(part), move_unit(part));
    }
    return check_units(registry, point, is_forced, err);
}

static int plan_early_return(const struct registry *registry, const struct registry_point *point,
                             bool may_discard, struct err *err)
{
    struct err why = {0};

    if (point_check_copies(registry, point, &why) < 0)
        return err_set(err, -ESTALE, "the restore point is of no use, because %s", why.text);
    if (!may_discard && point_check_sealed(registry, point, &why) < 0)
        return err_set(err, -EPERM,
                       "the new revisions may have acknowledged writes, because %s: to discard those, use "
                       "--with-state",
                       why.text);
    return 0;
}

int point_plan_return(const struct registry *registry, const struct registry_point *point, bool may_discard,
                      bool is_forced, Fleet__ChangePoint *ret, struct err *err)
{
    fleet__change_point__init(ret);
    ret->id = point->id;
    ret->from = point->phase;
    ret->may_discard = may_discard;
    if (point_precedes_trial(point)) {
        ret->to = point->phase == POINT_STOPPING ? POINT_RESTARTING : POINT_ENDED;
        ret->outcome = POINT_ABORTED;
        return 0;
    }
    if (point->phase == POINT_TRYING) {
        ret->to = POINT_RETURN_STOPPING;
        return plan_early_return(registry, point, may_discard, err);
    }
    if (point->phase == POINT_KEPT) {
        ret->to = POINT_RETURN_PREPARING;
        return plan_later_return(registry, point, may_discard, is_forced, err);
    }
    if (point->phase == POINT_ENDED)
        return err_set(err, -ESTALE, "the restore point has ended%s%s", point->remark[0] != '\0' ? ": " : "",
                       point->remark);
    return err_set(err, -EBUSY, "the application is going back already: wait for the end");
}

/* ---- the steps ---- */

static void end_copies(struct registry *registry, struct registry_point *point, const char *why)
{
    registry_set_string(&point->remark, why);
    points_move(registry, point, POINT_ENDED);
    note(registry, point, EVENT_POINT_ENDED, "its restore point has ended", why);
}

/* A failed release may have left data that no revision can use, so the way back from it stays. */
static void end_others(struct registry *registry, const struct registry_point *point)
{
    const bool has_returned = point->outcome == POINT_RETURNED || point->outcome == POINT_UNDONE;
    _cleanup_(freep) char *why = has_returned
                                     ? xasprintf("the data has returned to before release %u", point->release)
                                     : xasprintf("release %u has a newer one", point->release);
    struct registry_point *other;

    DL_FOREACH (registry->points, other) {
        if (other == point || other->set != point->set || other->phase != POINT_KEPT)
            continue;
        if (has_returned ? other->id > point->id
                         : other->outcome == POINT_DONE ||
                               (point->outcome == POINT_DONE && !point_is_way_out(registry, other)))
            end_copies(registry, other, why);
    }
}

static void decide(struct registry *registry, struct registry_point *point, enum point_outcome outcome,
                   const char *reason)
{
    point->outcome = outcome;
    point->verdict_wall_ms = registry->wall_ms;
    point->verdict_version = registry->version;
    registry_set_string(&point->reason, reason);
}

static void give_up(struct registry *registry, struct registry_point *point, const char *reason)
{
    decide(registry, point, POINT_ABORTED, reason);
    versions_take_back(registry, point);
    points_move(registry, point, point->phase == POINT_STOPPING ? POINT_RESTARTING : POINT_ENDED);
    note(registry, point, EVENT_POINT_FAILED, "not updating the application", reason);
}

/* The copy has failed while the old revisions run. */
static void go_without_copy(struct registry *registry, struct registry_point *point, const char *reason)
{
    if (!point->is_forced) {
        give_up(registry, point, reason);
        return;
    }
    decide(registry, point, POINT_UNPROTECTED, reason);
    versions_release(registry, point);
    versions_destroy_removed(registry, point);
    points_move(registry, point, POINT_ENDED);
    note(registry, point, EVENT_POINT_FAILED, "updating without a restore point (--force)", reason);
}

static void begin_copy(struct registry *registry, struct registry_point *point)
{
    struct err err = {0};

    if (parts_make(registry, point, &err) < 0)
        go_without_copy(registry, point, err.text);
    else
        points_move(registry, point, POINT_COPYING);
}

/* For a leak and a doubt. */
static void keep_first(char **finding, const char *text)
{
    if ((*finding)[0] == '\0')
        registry_set_string(finding, text);
}

static void stop(struct registry *registry, struct registry_point *point, const Fleet__ChangePoint *command)
{
    for (size_t i = 0; i < command->n_healthy; i++) {
        struct point_unit *entry = name_map_get(&point->units, command->healthy[i]);

        if (entry != NULL)
            entry->was_healthy = true;
    }
    if (command->to == POINT_STOPPING)
        point->stop_wall_ms = registry->wall_ms;
    parts_join_mirrors(registry, point, true);
    points_move(registry, point, (enum point_phase)command->to);
}

static void begin_trial(struct registry *registry, struct registry_point *point)
{
    struct err err = {0};

    if (point_check_whole(registry, point, &err) < 0) {
        give_up(registry, point, err.text);
        return;
    }
    versions_start_new(registry, point);
    parts_outdate_mirrors(registry, point);
    points_move(registry, point, POINT_TRYING);
    note(registry, point, EVENT_POINT_MADE, "stopped the application, and made a restore point", "");
}

static void open_routes(struct registry *registry, struct registry_point *point, enum point_outcome outcome,
                        const char *reason)
{
    decide(registry, point, outcome, reason);
    point->was_opened = true;
    if (outcome == POINT_DONE)
        versions_destroy_removed(registry, point);
    parts_join_mirrors(registry, point, false);
    points_move(registry, point, POINT_KEPT);
    end_others(registry, point);
}

/* The registry decides this, so that no command between the leader's look and the commit can open a leak. */
static void fail_trial(struct registry *registry, struct registry_point *point,
                       const Fleet__ChangePoint *command)
{
    struct err err = {0};

    if (point_check_copies(registry, point, &err) < 0 ||
        (!command->may_discard && point_check_sealed(registry, point, &err) < 0)) {
        open_routes(registry, point, POINT_FAILED, command->reason);
        note(registry, point, EVENT_POINT_FAILED, "not returning to the restore point", err.text);
        return;
    }
    registry_set_string(&point->reason, command->reason);
    registry_set_string(&point->remark, "");
    stop(registry, point, command);
}

static void forget_return(struct registry *registry, struct registry_point *point, const char *why)
{
    registry_set_string(&point->remark, why);
    registry_set_string(&point->user, "");
    note(registry, point, EVENT_POINT_FAILED, "cannot return to the restore point", why);
}

static void resume_trial(struct registry *registry, struct registry_point *point, const char *why)
{
    forget_return(registry, point, why);
    points_move(registry, point, POINT_TRYING);
}

static void cancel_return(struct registry *registry, struct registry_point *point, const char *why)
{
    forget_return(registry, point, why);
    if (!point->was_opened) {
        _cleanup_(freep) char *reason = xstrdup(point->reason);

        open_routes(registry, point, POINT_FAILED, reason);
        return;
    }
    parts_join_mirrors(registry, point, false);
    points_move(registry, point, POINT_KEPT);
}

static void begin_exchange(struct registry *registry, struct registry_point *point)
{
    _cleanup_(freep) char *reason = point->was_opened
                                        ? xasprintf("rolled back with its data by %s", point->user)
                                        : xstrdup(point->reason);
    struct err err = {0};

    /* The mirror of a home that was given up has the earlier data only until the routes open. */
    if (point->was_opened && point_check_whole(registry, point, &err) < 0) {
        cancel_return(registry, point, err.text);
        return;
    }
    decide(registry, point, point->was_opened || point->leak[0] != '\0' ? POINT_UNDONE : POINT_RETURNED,
           reason);
    versions_start_old(registry, point);
    if (point->was_opened)
        parts_outdate_mirrors(registry, point);
    points_move(registry, point, POINT_EXCHANGING);
    end_others(registry, point);
}

static void end_exchange(struct registry *registry, struct registry_point *point)
{
    _cleanup_(freep) char *result = NULL;
    struct err err = {0};

    points_move(registry, point, POINT_RESTARTING);
    if (point_check_whole(registry, point, &err) < 0) {
        point->outcome = POINT_UNDONE;
        keep_first(&point->leak, err.text);
    }
    parts_keep_replaced(registry, point);
    if (point->outcome == POINT_UNDONE)
        result = xstrdup("rolled back with its data; the later writes are kept aside");
    else if (point->doubt[0] != '\0')
        result =
            xasprintf("rolled back with its data; %s, and what it has fetched is kept aside", point->doubt);
    else
        result = xstrdup("rolled back with its data; no write is lost");
    note(registry, point, EVENT_POINT_RETURNED, result, point->reason);
}

static void step_forward(struct registry *registry, struct registry_point *point,
                         const Fleet__ChangePoint *command)
{
    if (command->outcome == POINT_UNPROTECTED && command->to == POINT_ENDED)
        go_without_copy(registry, point, command->reason);
    else if (command->to == POINT_ENDED || command->to == POINT_RESTARTING)
        give_up(registry, point, command->reason);
    else if (command->to == POINT_COPYING)
        begin_copy(registry, point);
    else if (command->to == POINT_STOPPING)
        stop(registry, point, command);
    else if (command->to == POINT_TRYING)
        begin_trial(registry, point);
    else
        points_move(registry, point, POINT_CLOSING);
}

static void step_back(struct registry *registry, struct registry_point *point,
                      const Fleet__ChangePoint *command)
{
    if (command->to == POINT_KEPT)
        cancel_return(registry, point, command->reason);
    else if (command->to == POINT_TRYING)
        resume_trial(registry, point, command->reason);
    else if (command->to == POINT_RETURN_STOPPING)
        stop(registry, point, command);
    else if (command->to == POINT_EXCHANGING)
        begin_exchange(registry, point);
    else if (command->to == POINT_RESTARTING)
        end_exchange(registry, point);
    else
        points_move(registry, point, POINT_RETURN_CLOSING);
}

static void step(struct registry *registry, struct registry_point *point, const Fleet__ChangePoint *command)
{
    if (point_precedes_trial(point)) {
        step_forward(registry, point, command);
    } else if (point_is_returning(point)) {
        step_back(registry, point, command);
    } else if (point->phase == POINT_TRYING && command->to == POINT_KEPT) {
        open_routes(registry, point, POINT_DONE, "");
    } else if (point->phase == POINT_TRYING) {
        fail_trial(registry, point, command);
    } else if (point->phase == POINT_KEPT && command->to == POINT_ENDED) {
        end_copies(registry, point, command->reason);
    } else {
        registry_set_string(&point->remark, "");
        points_move(registry, point, (enum point_phase)command->to);
    }
}

int registry_apply_change_point(struct registry *registry, const Fleet__ChangePoint *command)
{
    struct registry_point *point = (struct registry_point *)registry_point(registry, command->id);
    const bool is_by_user = registry->user != NULL && registry->user[0] != '\0';
    Fleet__ChangePoint planned;
    struct err err = {0};
    int r = 0;

    if (point != NULL && point->phase == POINT_ENDED && command->deleted_part != 0) {
        registry->version++;
        parts_forget(registry, point, command->deleted_part);
        return 0;
    }
    if (point != NULL && point->phase == POINT_TRYING && command->from == POINT_TRYING &&
        command->to == POINT_TRYING) {
        registry->version++;
        registry->point_changes++;
        keep_first(&point->leak, command->leak);
        keep_first(&point->doubt, command->doubt);
        return 0;
    }
    if (point == NULL || point->phase != command->from ||
        (point->was_opened && command->to == POINT_TRYING) ||
        !point_may_move(point->phase, (enum point_phase)command->to))
        return registry_refuse(registry, -ESTALE, "%s", "the update has gone on in the meantime: try again");
    if (is_by_user || command->to == POINT_RETURN_PREPARING)
        r = point_plan_return(registry, point, command->may_discard, true, &planned, &err);
    if (r < 0)
        return registry_refuse(registry, r, "%s", err.text);
    registry->version++;
    if (is_by_user)
        registry_set_string(&point->user, registry->user);
    if (!point->was_opened)
        keep_first(&point->leak, command->leak);
    keep_first(&point->doubt, command->doubt);
    step(registry, point, command);
    return 0;
}

/* ---- other commands ---- */

/* An application gets another ID when its directory gets another path. 0: it has no unit any more. */
static uint64_t present_set(const struct registry *registry, const struct registry_point *point)
{
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(point->set, id);
    if (registry_index_count(registry, INDEX_SET, id) > 0)
        return point->set;
    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units) {
        const struct registry_unit *unit = registry_unit(registry, name_map_name(entry));

        if (unit != NULL && unit->set != 0 && !point_is_open(point))
            return unit->set;
    }
    return 0;
}

/* The copies of a destroyed application stay like its data, until "clean" deletes them. */
void registry_points_review(struct registry *registry)
{
    struct registry_point *point, *next;

    DL_FOREACH_SAFE (registry->points, point, next) {
        const uint64_t set = present_set(registry, point);
        struct err err = {0};

        if (set == 0) {
            points_forget(registry, point);
            continue;
        }
        point->set = set;
        if (point->phase == POINT_KEPT && point_check_whole(registry, point, &err) < 0)
            end_copies(registry, point, err.text);
        if (point->phase == POINT_ENDED)
            parts_forget(registry, point, 0);
    }
}

void registry_points_note_leaks(struct registry *registry)
{
    for (struct registry_point *point = registry->open_points; point != NULL; point = point->open_next) {
        struct err err = {0};

        if (point->phase != POINT_TRYING || point->leak[0] != '\0' ||
            point_check_sealed(registry, point, &err) == 0)
            continue;
        keep_first(&point->leak, err.text);
        registry->point_changes++;
    }
}

void registry_points_note_restore(struct registry *registry, const char *unit)
{
    const struct registry_unit *member = registry_unit(registry, unit);
    _cleanup_(freep) char *why = xasprintf("the data of %s was restored", unit);
    struct registry_point *point;

    member = registry_application_member(registry, member->name);
    DL_FOREACH (registry->points, point)
        if (point->set == member->set && point->phase == POINT_KEPT)
            end_copies(registry, point, why);
        else if (point->set == member->set && point_is_open(point))
            keep_first(&point->leak, why);
}

/* The lost history may have opened the routes, or have finished the return. So nothing that follows may
 * discard data, and no copy from before it counts. */
void registry_points_restored(struct registry *registry)
{
    for (struct registry_point *point = registry->open_points; point != NULL; point = point->open_next) {
        keep_first(&point->leak, RESTORED);
        for (size_t i = 0; i < point->part_count; i++) {
            struct registry_move *part = (struct registry_move *)registry_move(registry, point->parts[i]);

            if (part != NULL)
                part->is_restored = true;
        }
    }
}
