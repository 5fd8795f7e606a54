/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that a new unit file keeps a sticky unit with its data (raftstore/registry/homes/homes.h). */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/scheduler/checks/rows.h"
#include "raftstore/registry/homes/data.h"
#include "raftstore/registry/move/moves.h"
#include "raftstore/registry/replicas.h"
#include "units/name.h"

/* A unit gets no other file while it, or one of its replicas, is being moved. */
int check_open_move(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct registry *registry = changes->registry;

    if (!change_is_new(change) && !change_replaces_at_once(change))
        return 0;
    for (const struct registry_move *move = registry_open_moves(registry); move != NULL; move = move->next)
        for (size_t i = 0; i < move->group.units.count && move_awaits_commit(move); i++) {
            const struct registry_unit *member = registry_unit(registry, move->group.units.items[i]);

            if (member != NULL &&
                (member == change->before || registry_history_owner(registry, member) == change->before))
                return err_set(err, -EBUSY, "%s " MOVE_IS_BUSY, member->name, member->name);
        }
    return 0;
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
            if (move->id > since && !move_is_local(move) &&
                (move->phase == MOVE_RETIRING || move->phase == MOVE_DONE) &&
                strlist_has(&move->group.units, home->unit))
                return !streq(move->from, home->machine_id);
    return false;
}

/* A rollback does not return to data that fleet's move has left behind. */
int check_moved_data(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct registry *registry = changes->registry;
    const struct registry_revision *to = change->back_to;
    const struct registry_unit *instance;

    for (size_t i = 0; (instance = registry_rollout_instance(registry, change->before, i)) != NULL; i++) {
        const struct registry_home *home = registry_home_of(registry, instance);
        const char *data = registry_absent_data(registry, instance, to);
        _cleanup_(freep) char *what = data != NULL ? state_describe_data(data) : NULL;

        if (data != NULL && has_moved_away(registry, home, to->since))
            return err_set(err, -EBUSY,
                           "revision %u uses %s, which has not moved to %s with %s; copy it there, and apply "
                           "that file (fleetctl cat --revision=%u %s)",
                           to->number, what, registry_home_name(registry, home), instance->name, to->number,
                           change->name);
    }
    return 0;
}

/* A user who has moved a unit by hand may have copied all its data, but the leader cannot know that. */
int check_absent_data(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct registry *registry = changes->registry;
    const struct registry_revision *to = change->back_to;
    const struct registry_unit *instance;

    for (size_t i = 0; (instance = registry_rollout_instance(registry, change->before, i)) != NULL; i++) {
        const char *data = registry_absent_data(registry, instance, to),
                   *home = data != NULL ? registry_home_name(registry, registry_home_of(registry, instance))
                                        : NULL;
        _cleanup_(freep) char *what = data != NULL ? state_describe_data(data) : NULL;

        if (data != NULL && changes->way == WAY_ROLLBACK)
            return err_set(
                err, -EBUSY,
                "revision %u of %s uses %s, which may be empty or outdated on its present home, %s",
                to->number, instance->name, what, home);
        if (data != NULL && registry_is_sticky(registry, registry_requirements(instance, to->content)))
            return err_set(
                err, -EBUSY,
                "%s may lack %s; copy it there, and apply the earlier file (fleetctl cat --revision=%u %s)",
                home, what, to->number, change->name);
    }
    return 0;
}

bool check_escapes_sticky_state(const struct registry *registry, const struct requirements *requirements)
{
    return requirements->state.follows_setting && requirements->update.start_first &&
           !requirements->state.is_concurrent && registry_level(registry) >= FEATURE_LEVEL_APPLICATIONS &&
           registry_setting_number(registry, SETTING_STICKY_STATE) != 0;
}

/* A file from before the setting sticky_state may come back, unless the unit has become sticky since. */
int check_sticky_order(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct registry_unit *sticky;

    if (!change_is_judged(changes, change) || change->is_from_template ||
        !check_escapes_sticky_state(changes->registry, change->requirements))
        return 0;
    if (change->back_to == NULL)
        return err_set(
            err, -EINVAL,
            "StateDirectory= makes the unit sticky, so it cannot have UpdateOrder=start-first; use "
            "stop-first, SharedState=yes if two copies may use the state at once, or Sticky=no if its state "
            "may be lost");
    sticky = find_sticky(changes->registry, change->before);
    if (sticky == NULL || registry_is_sticky(changes->registry, change->requirements))
        return 0;
    return err_set(err, -EBUSY,
                   "revision %u of %s has UpdateOrder=start-first, so %s would leave its state behind; "
                   "apply that file with stop-first (fleetctl cat --revision=%u %s)",
                   change->back_to->number, change->name, sticky->name, change->back_to->number,
                   change->name);
}

int check_stays_sticky(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct registry_unit *sticky = find_sticky(changes->registry, change->before);

    if (sticky != NULL && !registry_is_sticky(changes->registry, change->requirements))
        change_warn(change, "revision %u of %s is not sticky: if %s moves, its state stays behind",
                    change->back_to->number, change->name, sticky->name);
    return 0;
}

static bool keeps_instances_apart(const char *template, const struct requirements *requirements)
{
    _cleanup_(freep) char *replica = registry_replica_name(template, 1);

    return requirements->global || placement_keeps_apart(&requirements->placement) ||
           requirements_glob_any(&requirements->conflicts, replica);
}

static bool keeps_instances_together(const struct requirements *r)
{
    return r->has_machine_id || r->machine_of.count > 0 || strlist_has(&r->placement.gather_by, "machine");
}

/* Copies share data only on one machine, and there a second copy needs ports of its own. */
static void advise_shared_state(struct unit_change *change)
{
    const struct requirements *r = change->requirements;

    if (r->update.start_first && !r->service.dynamic)
        change_warn(change, "it stops before its new copy starts, because UpdateOrder=start-first needs "
                            "Announce= and DynamicPort=yes on the unit's own machine");
    if (change->replicas > 1 && r->state.is_shared && !keeps_instances_together(r) &&
        !keeps_instances_apart(change->name, r))
        change_warn(change, "replicas on different machines do not share their data: keep them on one "
                            "machine with MachineOf= or MachineID=");
}

/* Warns about state that stays behind, or that replicas share. */
int check_state_advice(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct requirements *r = change->requirements;
    const bool is_sticky = registry_is_sticky(changes->registry, r);

    if (registry_level(changes->registry) < FEATURE_LEVEL_APPLICATIONS)
        return 0;
    if (r->state.is_concurrent && (is_sticky || r->stop_ms > 0)) {
        advise_shared_state(change);
        return 0;
    }
    if (r->update.start_first && is_sticky)
        change_warn(change, "its writable volume makes it sticky, so UpdateOrder=start-first uses no other "
                            "machine: use stop-first, or add Sticky=no if the volume is a cache");
    else if (r->update.start_first && !r->state.is_concurrent &&
             (r->state.follows_setting || (r->state.has_argument_volume && state_may_stick(r))))
        change_warn(change, "it " CHECK_START_FIRST_WARNING);
    else if (r->state.follows_setting && !is_sticky)
        change_warn(
            change,
            "its StateDirectory= stays behind if the unit moves to another machine: add Sticky=yes or "
            "Sticky=no to [X-Fleet], or run: fleetctl set sticky_state=yes");
    if (unit_name_is_template(change->name) && r->state.is_shared && r->state.sticky != STICKY_NO &&
        !r->job.ends && !keeps_instances_apart(change->name, r))
        change_warn(change, "instances on one machine share %s name, or MaxPer=machine=1 to [X-Fleet]",
                    r->quadlet != NULL ? "a writable volume: add %i to its"
                                       : "its StateDirectory=: add %i to the");
    return 0;
}
