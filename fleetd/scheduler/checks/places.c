/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that the instances keep a machine with their new unit file, and what they do to that machine. */
#include <config.h>

#include <errno.h>
#include <inttypes.h>

#include "base/alloc.h"
#include "base/size.h"
#include "fleetd/scheduler/checks/rows.h"
#include "fleetd/scheduler/credentials.h"
#include "fleetd/scheduler/placement/facts.h"
#include "fleetd/scheduler/placement/machine_facts.h"
#include "fleetd/scheduler/scheduler.h"
#include "fleetd/scheduler/status.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/shared_ports.h"
#include "units/instances.h"
#include "units/name.h"

/* ---- start-first ---- */

/* UpdateOrder=start-first needs a free machine, and with one replica on each there is none. */
int check_spare_machine(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct requirements *r = change->requirements;
    _cleanup_(freep) char *replica = NULL;
    size_t machines;

    if (!change->applies || !r->update.start_first || !unit_name_is_template(change->name))
        return 0;
    replica = registry_replica_name(change->name, 1);
    machines = changes_count_members(changes);
    if (change->replicas < machines ||
        !(placement_keeps_apart(&r->placement) || requirements_glob_any(&r->conflicts, replica)))
        return 0;
    return err_set(
        err, -EINVAL,
        "UpdateOrder=start-first needs a machine without a replica, but there are %u replicas, each on a "
        "machine of its own, and %zu machines; use UpdateOrder=stop-first, or fewer replicas",
        change->replicas, machines);
}

/* Warns if a start-first rollout has to stop first. The first instance stands for all. */
int check_in_place(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const bool rolls = change->applies && !change->at_once && change->before != NULL &&
                       change_is_new(change) && !change->requirements->job.run_once;
    const struct registry_unit *first =
        rolls ? registry_rollout_instance(changes->registry, change->before, 0) : NULL;
    _cleanup_(requirements_freep) struct requirements *after = NULL;
    _cleanup_(freep) char *why = NULL;

    if (first == NULL || !change->requirements->update.start_first ||
        (first != change->before && change->replicas == 0) || first->desired != UNIT_STATE_LAUNCHED ||
        first->target[0] == '\0' || registry_in_handover(first) ||
        !scheduler_revision_restarts(changes->scheduler, changes->registry, first, change->text,
                                     change->text_size))
        return 0;
    after = requirements_new(change_file(change), first->name);
    why = scheduler_in_place_reason(changes->scheduler, first, after);
    if (why != NULL)
        change_warn(change,
                    "%s stops first and is updated in place, because %s; UpdateOrder=start-first "
                    "needs another machine for it, or DynamicPort=yes",
                    first->name, why);
    return 0;
}

/* ---- replicated data ---- */

/* A lost machine counts. A template that has replicas only gets a warning, so that it can be repaired while a
 * machine is being replaced. */
int check_replication(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct requirements *r = change->requirements;
    _cleanup_(freep) char *replica = NULL, *text = NULL;
    size_t members;

    if (!r->state.is_replicated || !unit_name_is_template(change->name))
        return 0;
    replica = registry_replica_name(change->name, 1);
    if (!placement_keeps_apart(&r->placement) && !requirements_glob_any(&r->conflicts, replica)) {
        change_warn(change, "its instances may share a machine, and be lost together: add MaxPer=machine=1");
        return 0;
    }
    members = changes_count_members(changes);
    if (change->replicas <= members)
        return 0;
    text = xasprintf("it replicates its data on %u machines, but the cluster has only %zu: join %zu more",
                     change->replicas, members, change->replicas - members);
    if (changes->way == WAY_STORED)
        return err_set(err, -EINVAL, "%s", text);
    if (!changes->expects_machines && (change->before == NULL || change->before->replicas.number_count == 0))
        return err_set(err, -EINVAL, "%s", text);
    change_warn(change, "%s", text);
    return 0;
}

/* ---- units that would be stopped ---- */

/* A unit that stays sticky must fit its home. */
static int check_home(const struct registry *registry, const struct plan_facts *facts,
                      const struct registry_unit *instance, const struct requirements *after, struct err *err)
{
    const struct registry_home *home =
        registry_is_sticky(registry, after) ? registry_home_of(registry, instance) : NULL;

    for (size_t i = 0; home != NULL && i < facts->machine_count; i++) {
        const struct plan_facts only = {.machines = &facts->machines[i], .machine_count = 1};
        _cleanup_(freep) char *unmet =
            streq(facts->machines[i].id, instance->target) ? plan_unmet_option(&only, after) : NULL;

        if (unmet != NULL)
            return err_set(
                err, -EINVAL,
                "%s would be stopped, because its home, %s, does not have %s; apply that after fleetctl move",
                instance->name, registry_home_name(registry, home), unmet);
    }
    return 0;
}

static int check_instance(const struct registry *registry, const struct plan_facts *facts,
                          const struct registry_unit *instance, const struct unit_file *file, struct err *err)
{
    _cleanup_(requirements_freep) struct requirements *after = requirements_new(file, instance->name);
    _cleanup_(freep) char *unmet = plan_unmet_option(facts, after), *before = NULL;

    if (unmet == NULL)
        return check_home(registry, facts, instance, after, err);
    before = plan_unmet_option(facts, instance->requirements);
    if (before != NULL)
        return 0;
    return err_set(err, -EINVAL, "%s would be stopped, because no machine has %s", instance->name, unmet);
}

static bool fits_anywhere(const struct unit_file *file, const char *name)
{
    _cleanup_(freep) char *first =
        unit_name_is_template(name) ? registry_replica_name(name, 1) : xstrdup(name);
    _cleanup_(requirements_freep) struct requirements *r = requirements_new(file, first);

    return !r->has_machine_id && r->metadata_count + r->credentials.count == 0;
}

/* Refuses a file that would take a running instance from its machine and fits on no registered machine, by
 * what the machines are, although the present file fits on one. */
int check_machines(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    _cleanup_(freep) struct plan_machine *machines = NULL;
    _cleanup_(freep) struct plan_label *labels = NULL;
    const struct registry *registry = changes->registry;
    const struct registry_unit *instance;
    const struct requirements *passed = NULL; /* Further replicas with these would pass, too. */
    struct plan_facts facts = {0};
    const bool updates = change->applies
                             ? change->before != NULL && change_is_new(change)
                             : change_replaces_at_once(change) && !change->requirements->job.run_once;
    int r = 0;

    if (!updates || fits_anywhere(change_file(change), change->name))
        return 0;
    machines = machine_facts_new(registry, &labels, &facts.machine_count);
    facts.machines = machines;
    for (size_t i = 0; r == 0 && (instance = registry_rollout_instance(registry, change->before, i)) != NULL;
         i++) {
        if (instance->desired != UNIT_STATE_LAUNCHED ||
            (instance->requirements == passed && registry_home_of(registry, instance) == NULL))
            continue;
        r = check_instance(registry, &facts, instance, change_file(change), err);
        if (instances_are_alike(change_file(change), instance->name))
            passed = instance->requirements;
    }
    return r;
}

/* Plans the cluster as it will be when the rollouts have ended. --all-at-once is the way past this check. */
int check_capacity(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    _cleanup_(forecast_done) struct forecast forecast = {0};
    _cleanup_(freep) char *why = NULL;

    if (changes->items[0].at_once)
        return 0;
    changes_fill_forecast(changes, true, &forecast);
    why = scheduler_try_changes(changes->scheduler, &forecast);
    return why != NULL ? err_set(err, -EINVAL, "%s; correct the file, or free up capacity first", why) : 0;
}

/* ---- ports ---- */

int check_shared_port(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct registry_unit *replica;
    unsigned port = 0;

    if (!change->applies || change->before == NULL ||
        (!change->before->shares_ports && registry_level(changes->registry) >= FEATURE_LEVEL_SHARED_PORTS))
        return 0;
    for (size_t i = 0;
         port == 0 && (replica = registry_rollout_instance(changes->registry, change->before, i)) != NULL;
         i++)
        port = registry_shared_port(changes->registry, replica);
    if (port != 0)
        change_warn(change,
                    "its replicas share port %u on a machine, which only templates stored before "
                    "fleet 2.8 may do; use DynamicPort=yes, or a port with %%i",
                    port);
    return 0;
}

static void run_forecast(struct unit_changes *changes, struct forecast *forecast)
{
    changes_fill_forecast(changes, false, forecast);
    scheduler_forecast(changes->scheduler, forecast);
}

/* Warns if another unit has a port of a global unit. */
int check_global_ports(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    _cleanup_(forecast_done) struct forecast forecast = {0};

    CHANGES_FOREACH (change, changes) {
        _cleanup_(freep) char *clash = NULL;

        if (!change->applies || change->is_settled || !change->requirements->global ||
            !change->requirements->service.announces)
            continue;
        if (forecast.plan == NULL)
            run_forecast(changes, &forecast);
        for (size_t i = change->first; i < change->end && clash == NULL; i++)
            clash = plan_global_port_clash(forecast.plan, forecast.units[i].name);
        if (clash != NULL)
            change_warn(change,
                        "%s; a global unit starts there anyway, so use another port, or Conflicts=", clash);
    }
    return 0;
}

/* ---- overfilled machines ---- */

/* Whether the change may reserve more, and no rollout checks its machines: for example, a timer's service. */
static bool may_overfill(const struct unit_change *change)
{
    if (change->back_to != NULL)
        return true;
    return change->applies && !change->is_settled && change->before != NULL &&
           (change->at_once || change->awaits_point || change_state(change, NULL) == UNIT_STATE_LOADED) &&
           plan_recheck_for(change->before->requirements, change->requirements).room;
}

/* Adds each machine's present struct plan_room to 'ret', by its id. */
static void read_rooms(const struct unit_changes *changes, struct name_map *ret)
{
    _cleanup_(forecast_done) struct forecast present = {0};
    size_t count;
    const struct registry_machine *const *machines = registry_machines(changes->registry, &count);

    scheduler_forecast(changes->scheduler, &present);
    for (size_t i = 0; i < count; i++)
        plan_room(present.plan, machines[i]->id, NAME_MAP_ENSURE(ret, machines[i]->id, struct plan_room));
}

/* Warns of each resource of the machine that 'next' overfills more than before, and removes the machine from
 * 'rooms'. */
static void compare_room(struct name_map *rooms, const struct plan *next,
                         const struct registry_machine *machine, struct unit_change *change)
{
    struct plan_room *before = machine != NULL ? name_map_get(rooms, machine->id) : NULL, after;
    _cleanup_(strlist_done) struct strlist amounts = {0};

    if (before == NULL || !plan_room(next, machine->id, &after) || !after.capacity.known)
        return;
    if (after.memory > after.capacity.memory && after.memory > before->memory) {
        _cleanup_(freep) char *reserved = size_format(after.memory),
                              *total = size_format(after.capacity.memory);

        strlist_take(&amounts, xasprintf("%s of %s memory", reserved, total));
    }
    if (after.cpu > after.capacity.cpu && after.cpu > before->cpu)
        strlist_take(&amounts, xasprintf("%" PRIu64 "%% of %u%% CPU", after.cpu, after.capacity.cpu));
    for (size_t i = 0; i < amounts.count; i++)
        change_warn(change, "%s overfills %s: %s are reserved there; stop or move other units",
                    change->back_to != NULL ? "the rollback" : "the new revision", machine->hostname,
                    amounts.items[i]);
    name_map_remove(rooms, before);
}

/* A rollback, an update in one stop and a revision without a rollout move no unit, so they can overfill a
 * machine. */
int check_overfills(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    _cleanup_(forecast_done) struct forecast forecast = {0};
    struct name_map rooms = {0};
    size_t count;
    const struct registry_machine *const *machines = registry_machines(changes->registry, &count);

    CHANGES_FOREACH (change, changes) {
        const struct registry_unit *unit;

        if (!may_overfill(change))
            continue;
        if (forecast.plan == NULL) {
            read_rooms(changes, &rooms);
            run_forecast(changes, &forecast);
        }
        for (size_t i = 0; change->requirements->global && i < count; i++)
            compare_room(&rooms, forecast.plan, machines[i], change);
        for (size_t i = 0; (unit = registry_rollout_instance(changes->registry, change->before, i)) != NULL;
             i++)
            compare_room(&rooms, forecast.plan, registry_machine(changes->registry, unit->target), change);
    }
    name_map_done(&rooms, NULL);
    return 0;
}
