/* SPDX-License-Identifier: Apache-2.0 */
/* The command ChangeHomes: a user moves or cleans a sticky unit, or the leader has seen it start (homes.h).
 */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/shared_texts.h"
#include "raftstore/registry/state.h"
#include "units/name.h"

static void leave_machine(struct registry *registry, const struct registry_unit *borrowed, const char *reason)
{
    struct registry_unit *unit = (struct registry_unit *)borrowed;

    registry_unit_unplace(registry, unit);
    registry_unit_excuse(registry, unit);
    shared_text_set(&unit->reason, reason);
    registry_unit_touch(registry, unit);
}

/* The unit stops on its old home, and so do the units that were there only for its sake. */
static void leave_old_home(struct registry *registry, const struct registry_unit *unit, const char *from)
{
    struct tied_units peers;

    if (unit->target[0] != '\0')
        leave_machine(registry, unit, "it has a new home");
    registry_find_peers(registry, unit, &peers);
    for (size_t i = 1; i < peers.count && unit->desired != UNIT_STATE_INACTIVE; i++)
        if (streq(peers.items[i]->target, from) && registry_binding(registry, peers.items[i]) == NULL)
            leave_machine(registry, peers.items[i], "a unit that needs it has a new home");
}

/* Whether the start of another unit has gathered the users of this data already. */
static bool was_gathered(const struct registry *registry, const struct registry_home *home, const char *data)
{
    const struct strlist *owners = registry_data_owners(registry, data);

    for (size_t i = 0; i < owners->count && registry->level >= FEATURE_LEVEL_NEW_HOMES; i++) {
        const struct registry_unit *owner = registry_unit(registry, owners->items[i]);
        const struct registry_home *other = owner != NULL ? registry_home_of(registry, owner) : NULL;

        if (other != NULL && other != home && other->stage == HOME_USED)
            return true;
    }
    return false;
}

/* Units that use the home's data and have no home follow it from the machine 'from'. If that is NULL, the
 * services of timers follow from any machine: they may have been placed before the data existed. */
static void gather_users(struct registry *registry, const struct registry_home *home, const char *from)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    const struct registry_unit *user;

    for (size_t i = 0; i < home->data.count; i++) {
        if (from == NULL && was_gathered(registry, home, home->data.items[i]))
            continue;
        REGISTRY_FOREACH (user, registry, INDEX_DATA, home->data.items[i])
            if (from != NULL ? streq(user->target, from)
                             : user->desired == UNIT_STATE_LOADED && user->requirements->job.ends)
                strlist_add(&names, user->name);
    }
    for (size_t i = 0; i < names.count; i++) {
        user = registry_unit(registry, names.items[i]);
        if (user->target[0] != '\0' && registry_binding(registry, user) == NULL &&
            registry_data_of(registry, user).binds)
            leave_machine(registry, user, "its data is on another machine");
    }
}

static void take_anchored_along(struct registry *registry, const char *anchor, const char *from)
{
    const struct registry_unit *sharer;

    REGISTRY_FOREACH (sharer, registry, INDEX_ANCHORED, anchor)
        if (streq(sharer->target, from))
            leave_machine(registry, registry_unit(registry, sharer->name), "its data is on another machine");
}

static void note_move(struct registry *registry, const Fleet__HomeChange *change,
                      const struct registry_home *home, const struct registry_move *move)
{
    _cleanup_(freep) char *loss = move != NULL && move_is_failover(move) && streq(move->from, change->from)
                                      ? move_describe_loss(move->loss_ms)
                                      : NULL;

    if (loss != NULL)
        registry_note(registry, EVENT_FAILED_OVER, change->unit, change->to, "from %s to its mirror; %s%s%s",
                      registry_home_name(registry, home), loss, move->remark != NULL ? "; " : "",
                      move->remark ?: "");
    else if (move != NULL && move->kind == MOVE_REVERT && streq(move->from, change->from))
        registry_note(registry, EVENT_MOVED, change->unit, change->to, "from %s to a kept copy of its state",
                      registry_home_name(registry, home));
    else
        registry_note(registry, EVENT_MOVED, change->unit, change->to, "from %s, %s",
                      registry_home_name(registry, home),
                      change->step == FLEET__HOME_STEP__HOME_STEP_MOVE_COPIED ? "with a copy of its state"
                                                                              : "without its state");
}

/* 'move' has copied the data, or is NULL. Only a move brings along the data of earlier revisions. */
static void change_home(struct registry *registry, const Fleet__HomeChange *change,
                        const struct registry_move *move)
{
    const bool is_copied = change->step == FLEET__HOME_STEP__HOME_STEP_MOVE_COPIED;
    const struct registry_unit *unit = registry_unit(registry, change->unit);
    struct registry_home *home = (struct registry_home *)registry_recorded_home(registry, change->unit);

    note_move(registry, change, home, move);
    registry_home_supersede(registry, home);
    if (change->to[0] == '\0') {
        registry_home_forget(registry, change->unit);
        return;
    }
    registry_home_changed(registry, change->unit);
    for (size_t i = home->data.count; unit != NULL && i-- > 0;) {
        _cleanup_(freep) char *name = xstrdup(home->data.items[i]);

        if (move == NULL || !state_is_within_any(name, &move->group.directories))
            registry_data_remove(registry, home, &(struct strlist){.items = &name, .count = 1});
    }
    registry_home_set(registry, change->unit, change->to);
    home->stage = HOME_USED;
    home->backup_version = 0;
    registry_home_set_rival(registry, home, "", RIVAL_NONE);
    gather_users(registry, home, change->from);
    if (!streq(change->to, change->from))
        take_anchored_along(registry, change->unit, change->from);
    if (!is_copied) {
        strlist_done(&home->directories);
        home->directories = (struct strlist){0};
    }
    if (unit == NULL || unit->desired == UNIT_STATE_INACTIVE)
        return;
    if (streq(change->to, change->from))
        registry_unit_touch(registry, (struct registry_unit *)unit); /* Its machine tries it again. */
    else
        leave_old_home(registry, unit, change->from);
}

/* A failover interrupts the jobs on the data. The command of "run --pipe" runs at most once, so it has
 * failed. */
static void interrupt_jobs(struct registry *registry, const struct registry_move *move)
{
    Fleet__Placement placement = FLEET__PLACEMENT__INIT;
    const struct registry_unit *job;

    placement.reason = (char *)"its data has failed over";
    REGISTRY_FOREACH (job, registry, INDEX_ON_MACHINE, move->from) {
        if (!job->requirements->job.run_once || job->desired != UNIT_STATE_LAUNCHED ||
            !streq(job->target, move->from) ||
            !state_uses(&job->requirements->state, &move->group.directories))
            continue;
        placement.unit = job->name;
        if (registry_job_has_pipe(job) || job->anchor != NULL ||
            strlist_has(&move->group.units, job->name)) /* Else its machine reports the run. */
            registry_run_interrupt(registry, &placement);
        strlist_add(&registry->changes.units, job->name);
        if (registry_job_has_pipe(job))
            registry_unit_finish(registry, (struct registry_unit *)job, RUN_FAILED);
    }
}

/* A directory that is newer than the mirror's copy is among the lost writes, so the unit starts without it.
 */
static void forget_later_directories(struct registry *registry, const struct registry_move *failover,
                                     const char *unit)
{
    const struct registry_move *mirror = registry_move(registry, failover->mirror_id);
    struct registry_home *home = (struct registry_home *)registry_recorded_home(registry, unit);

    for (size_t i = home != NULL && mirror != NULL ? home->directories.count : 0; i-- > 0;) {
        const struct strlist required = {.items = mirror->group.directories.items,
                                         .count = mirror->group.required_count};
        _cleanup_(freep) char *name = xstrdup(home->directories.items[i]);

        if (!state_is_within_any(name, &required))
            strlist_remove(&home->directories, name);
    }
}

void registry_homes_commit_move(struct registry *registry, const struct registry_move *move)
{
    Fleet__HomeChange change = FLEET__HOME_CHANGE__INIT;

    change.step = FLEET__HOME_STEP__HOME_STEP_MOVE_COPIED;
    change.from = (char *)move->from;
    change.to = (char *)move->to;
    if (registry->level >= FEATURE_LEVEL_WRITERS && move_is_failover(move))
        interrupt_jobs(registry, move);
    for (size_t i = 0; i < move->group.units.count; i++) {
        const struct registry_unit *unit = registry_unit(registry, move->group.units.items[i]);

        change.unit = unit->name;
        if (registry->level >= FEATURE_LEVEL_RETURNS && move_is_failover(move))
            forget_later_directories(registry, move, unit->name);
        if (registry_home_of(registry, unit) != NULL)
            change_home(registry, &change, move);
        else if (streq(unit->target, move->from))
            leave_machine(registry, unit, "it moves with a unit that has a new home");
    }
}

/* A unit may have got another name since the move began. */
static bool concerns(const struct registry *registry, const struct registry_move *move, const char *name)
{
    const struct registry_unit *unit = registry_unit(registry, name);

    return strlist_has(&move->group.units, name) ||
           (unit != NULL && move_group_is_used_by(&move->group, unit));
}

/* The target deletes its copy for all units, so the others return to their data on the source. After a
 * restore that data may be outdated, so they wait for the user's choice. */
static void return_others(struct registry *registry, const struct registry_move *move, const char *chosen)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    Fleet__HomeChange change = FLEET__HOME_CHANGE__INIT;

    change.step = FLEET__HOME_STEP__HOME_STEP_MOVE_COPIED;
    change.from = (char *)move->to;
    change.to = (char *)move->from;
    for (const struct registry_home *home = registry_first_home(registry); home != NULL;
         home = registry_next_home(registry, home))
        if (streq(home->machine_id, move->to) && !streq(home->unit, chosen) &&
            concerns(registry, move, home->unit))
            strlist_add(&names, home->unit);
    strlist_sort(&names);
    for (size_t i = 0; i < names.count; i++) {
        struct registry_home *home = (struct registry_home *)registry_recorded_home(registry, names.items[i]);

        change.unit = names.items[i];
        if (home == NULL) /* An earlier one has superseded it. */
            continue;
        if (!move->is_restored)
            change_home(registry, &change, move);
        else if (home->rival_id[0] == '\0')
            registry_home_set_rival(registry, home, home->machine_id, RIVAL_DATA_LEFT);
    }
}

/* This is the way out of a committed move whose target does not return. A user who chooses the target's copy
 * needs the move to install it. */
static void move_by_hand(struct registry *registry, const Fleet__HomeChange *change)
{
    const bool is_copied = change->step == FLEET__HOME_STEP__HOME_STEP_MOVE_COPIED;

    registry_mirrors_end(registry, registry_recorded_home(registry, change->unit), MOVE_KEPT);
    change_home(registry, change, is_copied ? registry_move_of(registry, change->unit) : NULL);
    for (struct registry_move *move = registry->open_moves; move != NULL; move = move->next) {
        if (move->phase != MOVE_INSTALLING || !streq(move->to, change->from) ||
            !concerns(registry, move, change->unit) || (is_copied && streq(move->to, change->to)))
            continue;
        registry_move_set_phase(registry, move, MOVE_DISCARDING, "a user has chosen another home");
        return_others(registry, move, change->unit);
    }
}

/* The state is gone, whatever has happened to the unit meanwhile. */
static void clean(struct registry *registry, const Fleet__HomeChange *change)
{
    const struct registry_unit *unit = registry_unit(registry, change->unit);
    const struct registry_home *home = registry_recorded_home(registry, change->unit);

    registry_note(registry, EVENT_CLEANED, change->unit, change->from, "its state was deleted");
    for (size_t i = 0; i < change->n_swept; i++)
        registry_restores_sweep(
            registry, change->swept[i],
            &(struct strlist){.items = change->directories, .count = change->n_directories});
    if (home == NULL || !streq(home->machine_id, change->from))
        return;
    registry_lost_uses_settle(registry, change->unit); /* A run or a boot may have made the home used. */
    registry_mirrors_end(registry, home, MOVE_OBSOLETE);
    registry_home_supersede(registry, home);
    registry_home_forget(registry, change->unit);
    if (unit != NULL)
        registry_home_update(registry, unit);
}

static void use(struct registry *registry, const Fleet__HomeChange *change)
{
    const struct registry_unit *unit = registry_unit(registry, change->unit);
    const struct registry_home *home = registry_recorded_home(registry, change->unit);
    const bool is_first = home != NULL && home->directories.count == 0;

    if (unit == NULL || unit->generation != change->since || !streq(unit->target, change->from))
        return;
    registry_home_use(registry, unit);
    /* No first start is reported for a home that counts as used already, as after a boot or a restore. */
    if (is_first && registry->level >= FEATURE_LEVEL_IMPORT)
        gather_users(registry, home, NULL);
}

/* A start counts even if the unit has changed since. A failure does not: the next start may have succeeded.
 */
static void learn(struct registry *registry, const Fleet__HomeChange *change)
{
    struct registry_home *home = (struct registry_home *)registry_recorded_home(registry, change->unit);
    const struct registry_unit *unit = registry_unit(registry, change->unit);

    if (home == NULL)
        return;
    if (change->step == FLEET__HOME_STEP__HOME_STEP_VERIFIED &&
        (home->backup_version != 0 || change->since == home->since)) {
        home->backup_version = 0;
        if (change->to[0] != '\0' && strlen(change->to) < MACHINE_ID_SIZE)
            registry_home_set_rival(registry, home, change->to,
                                    registry_restore_cause(registry, home, change->to));
    } else if (home->stage == HOME_USED || !streq(home->machine_id, change->from) ||
               (home->stage == HOME_BOOTED && change->step != FLEET__HOME_STEP__HOME_STEP_STARTED)) {
        return;
    } else if (change->step == FLEET__HOME_STEP__HOME_STEP_STARTED) {
        home->stage = HOME_USED;
        gather_users(registry, home, NULL);
    } else if (change->step == FLEET__HOME_STEP__HOME_STEP_NOT_STARTED && unit != NULL &&
               unit->generation == change->since) {
        home->stage = HOME_EMPTY;
    } else if (change->step == FLEET__HOME_STEP__HOME_STEP_RETRIED) {
        home->stage = HOME_NEW;
    }
    registry_home_changed(registry, change->unit);
}

/* A unit that is only loaded gets a home here, so that a user can move it. */
static void dispute(struct registry *registry, const Fleet__HomeChange *change)
{
    const struct registry_unit *unit = registry_unit(registry, change->unit);
    struct registry_home *home;

    if (unit == NULL || unit->generation != change->since || unit->target[0] == '\0' ||
        registry_in_handover(unit))
        return;
    home = registry_home_set(registry, unit->name, unit->target);
    home->stage = HOME_NEW;
    registry_home_set_rival(registry, home, change->to, RIVAL_USED_BEFORE);
}

static bool is_move(const Fleet__HomeChange *change)
{
    return change->step == FLEET__HOME_STEP__HOME_STEP_MOVE_EMPTY ||
           change->step == FLEET__HOME_STEP__HOME_STEP_MOVE_COPIED;
}

/* The data has come from outside of the cluster, before the unit's first start. */
static bool is_import(const struct registry *registry, const Fleet__HomeChange *change)
{
    return change->step == FLEET__HOME_STEP__HOME_STEP_MOVE_COPIED && change->from[0] == '\0' &&
           registry->level >= FEATURE_LEVEL_IMPORT;
}

static int check_import(struct registry *registry, const Fleet__HomeChange *change)
{
    const struct registry_home *home = registry_recorded_home(registry, change->unit);
    const struct registry_unit *unit = registry_unit(registry, change->unit);
    const struct registry_machine *machine = registry_machine(registry, change->to);

    if (unit_name_check_stored(change->unit, NULL) < 0 || machine == NULL || !machine->registered)
        return registry_refuse(registry, -ENOENT, "machine %s does not exist", change->to);
    if (home != NULL && !streq(home->machine_id, change->to))
        return registry_refuse(registry, -EBUSY, "%s has its home on %s", change->unit,
                               registry_home_name(registry, home));
    if (unit != NULL && unit->target[0] != '\0')
        return registry_refuse(registry, -EBUSY, "%s is on a machine already: unload it first", change->unit);
    return 0;
}

static void import(struct registry *registry, const Fleet__HomeChange *change)
{
    registry_note(registry, EVENT_MOVED, change->unit, change->to, "with imported data");
    registry_home_set(registry, change->unit, change->to)->stage = HOME_USED;
}

/* The unit that continues the data of a destroyed one on its machine; NULL: there is none. */
static const char *find_heir(const struct registry *registry, const struct registry_home *home)
{
    if (registry->level < FEATURE_LEVEL_NEW_HOMES || registry_unit(registry, home->unit) != NULL)
        return NULL;
    for (size_t i = 0; i < home->data.count; i++) {
        const struct strlist *owners = registry_data_owners(registry, home->data.items[i]);

        for (size_t j = 0; j < owners->count; j++) {
            const struct registry_unit *unit = registry_unit(registry, owners->items[j]);
            const struct registry_home *other = unit != NULL ? registry_home_of(registry, unit) : NULL;

            if (other != NULL && streq(other->machine_id, home->machine_id) &&
                strncmp(unit->name, home->unit, strcspn(home->unit, "@") + 1) != 0)
                return unit->name;
        }
    }
    return NULL;
}

static int check_move(struct registry *registry, const Fleet__HomeChange *change)
{
    const struct registry_home *home = registry_recorded_home(registry, change->unit);
    const struct registry_machine *machine = registry_machine(registry, change->to);

    if (is_import(registry, change))
        return check_import(registry, change);
    if (home == NULL || !streq(home->machine_id, change->from))
        return registry_refuse(registry, -ESTALE, "the home of %s has changed in the meantime", change->unit);
    if (change->to[0] == '\0' && registry_unit(registry, change->unit) != NULL)
        return registry_refuse(registry, -ESTALE, "unit %s exists, and needs a new home", change->unit);
    if (change->to[0] != '\0' && (machine == NULL || !machine->registered))
        return registry_refuse(registry, -ENOENT, "machine %s does not exist", change->to);
    if (change->to[0] != '\0' && !streq(change->to, change->from) && find_heir(registry, home) != NULL)
        return registry_refuse(registry, -EBUSY, "%s was destroyed, and %s has its data now: move that unit",
                               change->unit, find_heir(registry, home));
    for (const struct registry_move *move = registry->open_moves; move != NULL; move = move->next) {
        if (!concerns(registry, move, change->unit))
            continue;
        if (move_awaits_commit(move) && streq(move->from, change->from))
            return registry_refuse(registry, -EBUSY, "%s " MOVE_IS_BUSY, change->unit, change->unit);
        if (move->phase == MOVE_INSTALLING && streq(move->to, change->to) && !move->is_restored &&
            change->step == FLEET__HOME_STEP__HOME_STEP_MOVE_COPIED)
            return registry_refuse(registry, -EBUSY,
                                   "that machine is yet to install its copy: see fleetctl explain %s",
                                   change->unit);
        if (move->phase == MOVE_RETIRING && streq(move->from, change->to))
            return registry_refuse(
                registry, -EBUSY, "that machine is yet to put its outdated copy of %s aside: try again later",
                change->unit);
    }
    return 0;
}

int registry_apply_change_homes(struct registry *registry, const Fleet__ChangeHomes *command)
{
    for (size_t i = 0; i < command->n_changes; i++) {
        const int r = is_move(command->changes[i]) ? check_move(registry, command->changes[i]) : 0;

        if (r < 0)
            return r;
    }
    registry->version++;
    for (size_t i = 0; i < command->n_lost_uses; i++)
        registry_lost_uses_add(registry, command->lost_uses[i]);
    for (size_t i = 0; i < command->n_changes; i++) {
        const Fleet__HomeChange *change = command->changes[i];

        if (change->step == FLEET__HOME_STEP__HOME_STEP_USED)
            use(registry, change);
        else if (change->step == FLEET__HOME_STEP__HOME_STEP_CLEANED)
            clean(registry, change);
        else if (change->step == FLEET__HOME_STEP__HOME_STEP_DISPUTED)
            dispute(registry, change);
        else if (!is_move(change))
            learn(registry, change);
        else if (check_move(registry, change) == 0) /* The command may name a unit twice. */
            (is_import(registry, change) ? import : move_by_hand)(registry, change);
        registry_lost_uses_settle(registry, change->unit);
    }
    return 0;
}
