/* SPDX-License-Identifier: Apache-2.0 */
/* The command ChangeHomes: a user moves or cleans a sticky unit, or the leader has seen it start (homes.h).
 */
#include <config.h>

#include <errno.h>

#include "raftstore/registry/state.h"

static void leave_machine(struct registry *registry, const struct registry_unit *borrowed, const char *reason)
{
    struct registry_unit *unit = (struct registry_unit *)borrowed;

    registry_unit_unplace(registry, unit);
    registry_unit_excuse(registry, unit);
    registry_set_string(&unit->reason, reason);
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

static void move(struct registry *registry, const Fleet__HomeChange *change)
{
    const bool is_copied = change->step == FLEET__HOME_STEP__HOME_STEP_MOVE_COPIED;
    const struct registry_unit *unit = registry_unit(registry, change->unit);
    struct registry_home *home;

    registry_note(registry, EVENT_MOVED, change->unit, change->to, "from %s, %s",
                  registry_home_name(registry, registry_recorded_home(registry, change->unit)),
                  is_copied ? "with a copy of its state" : "without its state");
    if (change->to[0] == '\0') {
        registry_home_forget(registry, change->unit);
        return;
    }
    home = registry_home_set(registry, change->unit, change->to);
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

/* The state is gone, whatever has happened to the unit meanwhile. */
static void clean(struct registry *registry, const Fleet__HomeChange *change)
{
    const struct registry_unit *unit = registry_unit(registry, change->unit);
    const struct registry_home *home = registry_recorded_home(registry, change->unit);

    registry_note(registry, EVENT_CLEANED, change->unit, change->from, "its state was deleted");
    if (home == NULL || !streq(home->machine_id, change->from))
        return;
    registry_home_forget(registry, change->unit);
    if (unit != NULL)
        registry_home_update(registry, unit);
}

static void use(struct registry *registry, const Fleet__HomeChange *change)
{
    const struct registry_unit *unit = registry_unit(registry, change->unit);

    if (unit != NULL && unit->generation == change->since && streq(unit->target, change->from))
        registry_home_use(registry, unit);
}

static bool is_move(const Fleet__HomeChange *change)
{
    return change->step == FLEET__HOME_STEP__HOME_STEP_MOVE_EMPTY ||
           change->step == FLEET__HOME_STEP__HOME_STEP_MOVE_COPIED;
}

static int check_move(struct registry *registry, const Fleet__HomeChange *change)
{
    const struct registry_home *home = registry_recorded_home(registry, change->unit);
    const struct registry_machine *machine = registry_machine(registry, change->to);

    if (home == NULL || !streq(home->machine_id, change->from))
        return registry_refuse(registry, -ESTALE, "the home of %s has changed in the meantime", change->unit);
    if (change->to[0] == '\0' && registry_unit(registry, change->unit) != NULL)
        return registry_refuse(registry, -ESTALE, "unit %s exists, and needs a new home", change->unit);
    if (change->to[0] != '\0' && (machine == NULL || !machine->registered))
        return registry_refuse(registry, -ENOENT, "machine %s does not exist", change->to);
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
    for (size_t i = 0; i < command->n_changes; i++) {
        const Fleet__HomeChange *change = command->changes[i];

        if (change->step == FLEET__HOME_STEP__HOME_STEP_USED)
            use(registry, change);
        else if (change->step == FLEET__HOME_STEP__HOME_STEP_CLEANED)
            clean(registry, change);
        else if (is_move(change) &&
                 check_move(registry, change) == 0) /* The command may name a unit twice. */
            move(registry, change);
    }
    return 0;
}
