/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/homes/reasons.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/homes/replication.h"
#include "fleetd/scheduler/homes/restore.h"
#include "fleetd/scheduler/homes/uses.h"
#include "fleetd/scheduler/mirrors/failover.h"
#include "fleetd/scheduler/mirrors/health.h"
#include "fleetd/scheduler/mirrors/state.h"
#include "fleetd/scheduler/move/mover.h"
#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/problems/kinds.h"
#include "raftstore/registry/homes/data.h"
#include "raftstore/registry/reboots/reboots.h"

/* "its home, node1,", or for a unit that a sticky one needs: "node1, the home of db.service (MachineOf=),".
 */
static char *describe(const struct scheduler *scheduler, const struct registry_unit *unit,
                      const struct registry_home *home)
{
    const char *name = registry_home_name(scheduler->registry, home);

    return streq(home->unit, unit->name) ? xasprintf("its home, %s,", name)
                                         : xasprintf("%s, the home of %s (%s),", name, home->unit,
                                                     registry_binding_cause(scheduler->registry, unit));
}

char *scheduler_home_advice(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    return problem_kind_advice(PROBLEM_UNIT_UNPLACED, scheduler_binding(scheduler, unit)->unit);
}

static bool is_member(const struct scheduler *scheduler, const struct registry_home *home)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, home->machine_id);

    return machine != NULL && machine->registered;
}

bool scheduler_home_is_gone(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_home *home = scheduler->leads ? scheduler_binding(scheduler, unit) : NULL;

    return home != NULL && (scheduler_rival(scheduler, home) != RIVAL_NONE || !is_member(scheduler, home) ||
                            scheduler_machine_state(scheduler, home->machine_id) == MACHINE_LOST);
}

/* NULL: the mirror is known to have no copy. */
static char *mirror_text(const struct scheduler *scheduler, const struct registry_home *home,
                         const char *which)
{
    const struct registry_move *mirror = registry_mirror_of(scheduler->registry, home->unit);
    const struct mirror_run *run = mirror_run_find(scheduler, mirror);
    const struct failover failover = failover_judge(scheduler, mirror, NULL, false);
    const char *state = is_member(scheduler, home) ? "is lost" : "was removed from the cluster";
    _cleanup_(freep) char *loss = move_describe_loss(failover.loss_ms);

    if (run != NULL && run->copy.is_current && !run->copy.exists)
        return NULL;
    if (failover.verdict != FAILOVER_BLOCKED)
        return xasprintf("%s %s, and the unit will fail over to %s%s%s", which, state,
                         scheduler_hostname(scheduler, mirror->to), failover.why.text[0] != '\0' ? ": " : "",
                         failover.why.text);
    return xasprintf("%s %s, and the unit waits: %s; %suse the mirror, where %s: fleetctl move %s --mirror",
                     which, state, failover.why.text,
                     is_member(scheduler, home) ? "start that machine again, or " : "", loss, home->unit);
}

char *scheduler_home_gone_text(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_home *home = scheduler_binding(scheduler, unit);
    _cleanup_(freep) char *which = describe(scheduler, unit, home);
    const enum rival_cause cause = scheduler_rival(scheduler, home);
    const char *rival = scheduler_rival_id(scheduler, home);
    const struct registry_move *move = registry_move_of(scheduler->registry, home->unit);
    _cleanup_(freep) char *restore = NULL;
    char *with_mirror;

    if (move != NULL && (move->phase == MOVE_INSTALLING || move_is_failover(move)) && !move->is_restored)
        return mover_describe(scheduler, move);
    if (cause == RIVAL_DATA_LEFT)
        return xasprintf("%s is from a backup or recovery, and the data was moved or deleted since; join the "
                         "machine that has it, and run: fleetctl move %s MACHINE --copied|--empty",
                         which, home->unit);
    if (cause == RIVAL_PROVEN)
        return xasprintf("%s may never have had the data, which another unit has written on %s; choose a "
                         "machine: fleetctl move %s MACHINE --copied|--empty",
                         which, scheduler_hostname(scheduler, rival), home->unit);
    if (cause == RIVAL_USED_BEFORE)
        return xasprintf("%s is new, and %s has had the data before the restore or recovery; choose a "
                         "machine: fleetctl move %s MACHINE --copied|--empty",
                         which, scheduler_hostname(scheduler, rival), home->unit);
    if (cause == RIVAL_USED_SINCE)
        return xasprintf("%s is from a backup or recovery, and %s has used the data since; choose the "
                         "machine with the current data: fleetctl move %s MACHINE --copied",
                         which, scheduler_hostname(scheduler, rival), home->unit);
    if (machine_is_down_as_planned(registry_machine(scheduler->registry, home->machine_id)))
        return xasprintf("%s is rebooting, and the unit waits for it", which);
    if (registry_mirror_of(scheduler->registry, home->unit) != NULL &&
        (with_mirror = mirror_text(scheduler, home, which)) != NULL)
        return with_mirror;
    restore = replication_remedy(scheduler, scheduler->registry, home);
    return xasprintf(
        "%s %s %s", which,
        is_member(scheduler, home)
            ? "is lost, and the unit waits for it; start that machine again, or, only if it will not return,"
            : "was removed from the cluster;",
        restore);
}

char *scheduler_home_unfit_text(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_home *home = scheduler_binding(scheduler, unit);
    _cleanup_(freep) char *which = NULL, *why = NULL;

    if (home == NULL)
        return NULL;
    which = describe(scheduler, unit, home);
    why = plan_obstacle(scheduler_plan(scheduler), unit->name, home->machine_id, false);
    return xasprintf("%s cannot take it: %s; to run it elsewhere: fleetctl move %s MACHINE", which,
                     why != NULL ? why : "it does not fit", home->unit);
}

char *scheduler_home_stays_text(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_home *home = scheduler_binding(scheduler, unit);
    const struct registry_machine *machine;
    const struct registry_move *mirror;
    const struct replication rest = replication_after_drain(scheduler, scheduler->registry, unit, NULL);
    _cleanup_(freep) char *which = NULL;

    if (home == NULL)
        return NULL;
    which = describe(scheduler, unit, home);
    machine = registry_machine(scheduler->registry, home->machine_id);
    mirror = registry_mirror_of(scheduler->registry, home->unit);
    if (rest.count > 0) {
        _cleanup_(freep) char *state = replication_describe(rest);

        return xasprintf("%s %s, and the unit stays there; without the drained machines, %s", which,
                         scheduler_drain_cause(scheduler, machine), state);
    }
    if (machine_reboot_is(machine, REBOOT_DRAINING) && mirror_can_carry(scheduler, mirror))
        return xasprintf("%s %s, so the unit moves to its mirror, %s", which,
                         scheduler_drain_cause(scheduler, machine),
                         scheduler_hostname(scheduler, mirror->to));
    return xasprintf(
        "%s %s, but sticky units stay with their state (fleetctl move %s%s, or drain --with-state)", which,
        scheduler_drain_cause(scheduler, machine), home->unit,
        mirror != NULL ? " takes it to its mirror" : " MACHINE");
}

char *scheduler_move_refusal(const struct scheduler *scheduler, const struct registry_unit *unit,
                             const char *machine_id)
{
    return plan_obstacle(scheduler_plan(scheduler), unit->name, machine_id, true);
}
