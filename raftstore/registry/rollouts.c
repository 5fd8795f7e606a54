/* SPDX-License-Identifier: Apache-2.0 */
/* The command ChangeRollouts: the steps of rollouts (revisions.h), decided by the leader or a user. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/state.h"
#include "raftstore/registry/successors.h"

const struct registry_revision *registry_rollback_target(const struct registry_unit *unit, unsigned number)
{
    const struct registry_revision *to =
        number > 0 ? registry_revision(unit, number) : registry_revision_before(unit);

    return to != NULL && to->content != registry_wanted_content(unit) ? to : NULL;
}

int registry_check_rollback(const struct registry_unit *unit, unsigned number, struct err *err)
{
    if (registry_rollback_target(unit, number) != NULL)
        return 0;
    if (number > 0)
        return err_set(err, -EINVAL, "unit %s has no revision %u with a different unit file", unit->name,
                       number);
    return err_set(err, -EINVAL,
                   "unit %s has no earlier revision that was healthy and has a different unit file",
                   unit->name);
}

static int check_state(struct registry *registry, const struct registry_unit *unit,
                       const Fleet__RolloutChange *change)
{
    const struct registry_revision *rollout = registry_rollout(unit);
    const enum rollout_state state = rollout != NULL ? rollout->state : ROLLOUT_NONE;
    const bool goes_on = state == ROLLOUT_RUNNING || (rollout != NULL && rollout->unfinished);
    const bool waits_for_needs = rollout != NULL && rollout->paused_for_needs != 0;
    const bool waits_for_ports = rollout != NULL && rollout->paused_for_ports;
    const struct registry_point *point = registry_open_point_of(registry, unit->name);
    struct err err = {0};

    /* The leader may have decided on this step before the point was taken to its phase. */
    if (point != NULL && point_gates_rollouts(point) &&
        change->step == FLEET__ROLLOUT_STEP__ROLLOUT_STEP_UPDATE)
        return registry_points_refuse_busy(registry, point);
    /* The routes would stay closed. */
    if (point != NULL && change->step == FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE && registry->user != NULL &&
        registry->user[0] != '\0')
        return registry_points_refuse_busy(registry, point);
    /* A user's pause keeps the leader from continuing the rollout. */
    if ((waits_for_needs || waits_for_ports) && change->step == FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE)
        return 0;
    if (!waits_for_needs && change->for_needs && change->step == FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME)
        return registry_refuse(registry, -ESTALE,
                               "the rollout of unit %s is not paused for its Needs=", unit->name);
    if (!waits_for_ports && change->for_ports && change->step == FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME)
        return registry_refuse(registry, -ESTALE, "the rollout of unit %s is not paused for a port",
                               unit->name);
    switch (change->step) {
    case FLEET__ROLLOUT_STEP__ROLLOUT_STEP_UPDATE:
    case FLEET__ROLLOUT_STEP__ROLLOUT_STEP_DONE:
    case FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE:
    case FLEET__ROLLOUT_STEP__ROLLOUT_STEP_NOTE:
        if (state == ROLLOUT_RUNNING || (goes_on && change->step != FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE))
            return 0;
        return registry_refuse(registry, -EINVAL, "no rollout of unit %s is running", unit->name);
    case FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME:
        /* A running one may wait for an instance that the user can do without. */
        if (state == ROLLOUT_PAUSED || (state == ROLLOUT_RUNNING && !rollout->resumed))
            return 0;
        return registry_refuse(registry, -EINVAL, "no rollout of unit %s is paused", unit->name);
    case FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK:
        if (point != NULL)
            return registry_points_refuse_busy(registry, point);
        if (registry_check_rollback(unit, change->back_to, &err) == 0)
            return 0;
        return registry_refuse(registry, -EINVAL, "%s", err.text);
    default: return registry_refuse(registry, -EINVAL, "%s", "unknown rollout step");
    }
}

static int check_change(struct registry *registry, const Fleet__RolloutChange *change)
{
    const struct registry_unit *unit = registry_unit(registry, change->unit);
    const struct registry_revision *newest = unit != NULL ? registry_newest_revision(unit) : NULL;

    if (unit == NULL)
        return registry_refuse(registry, -ENOENT, "unit %s does not exist", change->unit);
    if (newest == NULL || newest->number != change->revision)
        return registry_refuse(registry, -ESTALE, "unit %s is now at revision %u, not %u", unit->name,
                               newest != NULL ? newest->number : 0, change->revision);
    return check_state(registry, unit, change);
}

/* Updates the step's machine number 'index'. */
static void update_global(struct registry *registry, struct registry_unit *unit,
                          const Fleet__RolloutChange *step, size_t index)
{
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT;

    if (registry_rollout(unit)->at_once) {
        change.name = unit->name; /* All machines have the content, and some have failed with it. */
        change.again = true;
        registry_unit_change(registry, &change);
        return;
    }
    registry_copies_reach(registry, unit, step->instances[index], registry->version);
    if (index + 1 == step->n_instances) /* Each mention costs a look at all machines. */
        strlist_add(&registry->changes.units, unit->name);
}

static void give_content(struct registry *registry, struct registry_unit *instance,
                         const struct registry_revision *rollout)
{
    const bool had_no_machine = instance->target[0] == '\0' && !registry_in_handover(instance) &&
                                registry_is_outdated(rollout, instance);
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT;

    change.name = instance->name;
    change.again = true;
    change.has_text = true;
    change.text = registry_text_of(rollout->content);
    change.restart = rollout->restart > 0 && instance->desired == UNIT_STATE_LAUNCHED;
    registry_unit_change(registry, &change);
    registry_unit_touch(registry, instance); /* Even if it has the content: it is tried again. */
    if (had_no_machine)
        registry_unit_excuse(registry, instance);
}

/* Updates the step's instance number 'index'. */
static void update_instance(struct registry *registry, const struct registry_unit *unit,
                            const Fleet__RolloutChange *change, size_t index)
{
    const char *name = change->instances[index];
    const Fleet__KeptCopy *kept = index < change->n_kept ? change->kept[index] : NULL;
    struct registry_unit *instance = (struct registry_unit *)registry_unit(registry, name);
    const struct registry_content *old;

    if (instance == NULL || (instance != unit && registry_replica_template(registry, name) != unit))
        return; /* It was destroyed since. */
    old = registry_content_ref(kept != NULL ? registry_find_content(registry, instance, kept->hash) : NULL);
    give_content(registry, instance, registry_rollout(unit));
    if (instance->requirements->global && instance->target[0] != '\0') {
        registry_unit_unplace(registry,
                              instance); /* An earlier content was global. All machines run it now. */
    } else if (change->start_first && instance->desired == UNIT_STATE_LAUNCHED) {
        registry_unit_unplace(registry, instance);
        registry_copies_hand_over(registry, instance, kept, old);
    }
    registry_content_put(registry, old);
}

/* Of the newest revision, whose state has just changed. */
static void note_failed(struct registry_unit *unit, const Fleet__RolloutChange *change)
{
    for (size_t i = 0; i < change->n_failed; i++)
        strlist_add(&unit->revisions[unit->revision_count - 1].failed, change->failed[i]);
}

static void go_back(struct registry *registry, const struct registry_unit *unit,
                    const Fleet__RolloutChange *change, const Fleet__ChangeRollouts *command)
{
    const struct registry_revision *newest = registry_newest_revision(unit),
                                   *earlier = registry_rollback_target(unit, change->back_to);
    _cleanup_(freep) char *message = command->message[0] != '\0'
                                         ? xstrdup(command->message)
                                         : xasprintf("back to revision %u", earlier->number);
    struct registry_revision about = {
        .back = true, .at_once = newest->at_once, .user = command->user, .message = message, .reason = ""};
    Fleet__UnitChange back = FLEET__UNIT_CHANGE__INIT;

    back.name = unit->name;
    back.has_text = true;
    back.text = registry_text_of(earlier->content);
    back.file_replicas = earlier->file_replicas;
    /* The earlier Replicas= line comes back, but the number of replicas stays. */
    back.scale = back.file_replicas != unit->replicas.file;
    back.replicas = registry_replicas_goal(unit);
    back.roll = true;
    about.restart = registry_due_restart(registry, unit);
    registry_rollout_end(registry, (struct registry_unit *)unit, ROLLOUT_FAILED, change->reason);
    note_failed((struct registry_unit *)unit, change);
    registry_change_content(registry, &back, &about);
}

/* A rollout that was not healthy has not failed if it had nothing to watch, or has left out machines. */
static bool ends_by_fault(const struct registry *registry, const struct registry_unit *unit,
                          const Fleet__RolloutChange *end)
{
    if (registry->level < FEATURE_LEVEL_RELEASE_RECORD || end->healthy)
        return false;
    if (end->n_failed > 0)
        return true;
    if (end->unfinished || registry_newest_revision(unit)->unfinished || unit->requirements->global)
        return false;
    return registry_wanted_state(unit) == UNIT_STATE_LAUNCHED &&
           registry_rollout_instance(registry, unit, 0) != NULL;
}

static void end_rollout(struct registry *registry, struct registry_unit *unit,
                        const Fleet__RolloutChange *change)
{
    /* Machines must not get an older generation than the one that they were told. */
    if (registry_reached_count(unit) > 0)
        registry_unit_touch(registry, unit);
    registry_rollout_set_state(registry, unit, ROLLOUT_DONE, change->reason);
    note_failed(unit, change);
    if (change->unfinished)
        registry_rollout_leave_unfinished(registry, unit);
    registry_update_copies(registry, unit);
}

static void forget_ports(struct registry *registry, const Fleet__Served *closed)
{
    struct registry_unit *unit = (struct registry_unit *)registry_unit(registry, closed->unit);

    if (unit == NULL || !streq(closed->hash, unit->content->hash))
        return;
    unit->served_ports &= ~closed->ports;
    strlist_add(&registry->changes.units, unit->name);
}

static void apply_change(struct registry *registry, const Fleet__RolloutChange *change,
                         const Fleet__ChangeRollouts *command)
{
    struct registry_unit *unit = (struct registry_unit *)registry_unit(registry, change->unit);
    struct registry_revision *newest = &unit->revisions[unit->revision_count - 1];

    newest->stalled_ms = change->stalled_ms; /* Every other step is a new beginning. */
    newest->good = change->good;
    for (size_t i = 0; i < change->n_closed; i++)
        forget_ports(registry, change->closed[i]);
    for (size_t i = 0; i < change->n_sites; i++)
        registry_sites_note_before(registry, change->sites[i]);
    if (change->url_stage > newest->url_stage && change->url_stage <= URLS_PROVEN) {
        newest->url_stage = change->url_stage;
        strlist_add(&registry->changes.units, unit->name);
    }
    for (size_t i = 0; i < change->n_instances && registry_rollout(unit) != NULL; i++) {
        if (unit->requirements->global)
            update_global(registry, unit, change, i);
        else
            update_instance(registry, unit, change, i);
    }
    switch (change->step) {
    case FLEET__ROLLOUT_STEP__ROLLOUT_STEP_UPDATE:
        if (newest->deferred)
            registry_end_deferral(registry, unit);
        break;
    case FLEET__ROLLOUT_STEP__ROLLOUT_STEP_DONE:
        newest->healthy = newest->healthy || change->healthy;
        newest->ended_by_fault = newest->ended_by_fault || ends_by_fault(registry, unit, change);
        end_rollout(registry, unit, change);
        break;
    case FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE:
        registry_rollout_set_state(registry, unit, ROLLOUT_PAUSED, change->reason);
        newest->paused_for_needs = change->for_needs ? registry->version : 0;
        newest->paused_for_ports = change->for_ports;
        note_failed(unit, change);
        break;
    case FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME:
        if (!change->for_needs && !change->for_ports) {
            registry_excuse_untouched(registry, unit);
            newest->since = registry->version;
            newest->resumed = true;
        }
        registry_rollout_set_state(registry, unit, ROLLOUT_RUNNING, change->reason);
        break;
    case FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK: go_back(registry, unit, change, command); break;
    default: break;
    }
}

/* Only the end of a rollout lets a successor take over, or releases the last unit from its predecessor. */
static void destroy_succeeded(struct registry *registry, const Fleet__ChangeRollouts *command)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    for (size_t i = 0; i < command->n_changes; i++) {
        const struct registry_unit *unit = registry_unit(registry, command->changes[i]->unit);

        if (registry_newest_revision(unit)->state == ROLLOUT_DONE &&
            registry_open_point_of(registry, unit->name) == NULL)
            registry_list_succeeded(registry, unit, &names);
    }
    for (size_t i = 0; i < names.count; i++)
        registry_destroy_succeeded(registry, names.items[i]);
}

int registry_apply_change_rollouts(struct registry *registry, const Fleet__ChangeRollouts *command)
{
    int r = registry_releases_check_undo(registry, command->release);

    for (size_t i = 0; i < command->n_changes && r >= 0; i++)
        r = check_change(registry, command->changes[i]);
    if (r < 0)
        return r;
    registry->version++;
    /* A command may name a unit twice. Each change must be valid after the one before it. */
    for (size_t i = 0; i < command->n_changes; i++)
        if (check_change(registry, command->changes[i]) == 0)
            apply_change(registry, command->changes[i], command);
    destroy_succeeded(registry, command);
    return 0;
}
