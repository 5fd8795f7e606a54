/* SPDX-License-Identifier: Apache-2.0 */
/* Checks new unit files that name the data of another unit or revision (raftstore/registry/homes/data.h). */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/scheduler/checks/rows.h"
#include "fleetd/scheduler/homes/restore.h"
#include "raftstore/registry/homes/data.h"
#include "raftstore/registry/replicas.h"
#include "units/name.h"

/* ---- the data of another unit ---- */

static bool is_destroyed(const struct unit_changes *changes, const char *name)
{
    const struct registry_unit *unit = registry_unit(changes->registry, name);
    const struct unit_change *change =
        unit != NULL ? changes_find(changes, registry_history_owner(changes->registry, unit)->name) : NULL;

    return unit == NULL || (change != NULL && change->destroy);
}

/* Whether the unit is certain to run on the machine of 'place'. */
static bool gets_there(const struct unit_changes *changes, const struct data_user *user,
                       const struct data_place *place)
{
    const struct requirements *r = user->requirements;
    const struct registry_home *home = place->home;

    if (r->has_machine_id)
        return str_has_prefix(home->machine_id, r->machine_id) ||
               streq(registry_home_name(changes->registry, home), r->machine_id);
    for (size_t i = 0; i < r->machine_of.count; i++) {
        const struct registry_unit *peer = registry_unit(changes->registry, r->machine_of.items[i]);

        if (peer != NULL && streq(peer->target, home->machine_id))
            return true;
    }
    if (user->machine_id[0] != '\0')
        return streq(user->machine_id, home->machine_id);
    return (place->binds || is_destroyed(changes, home->unit)) &&
           streq(registry_find_data(changes->registry, user, NULL).home->machine_id, home->machine_id);
}

static void check_data(const struct unit_changes *changes, struct unit_change *change,
                       const struct data_user *user, const char *name)
{
    const struct data_place place = registry_find_data(changes->registry, user, name);
    const struct registry_home *own = registry_recorded_home(changes->registry, user->unit);
    _cleanup_(freep) char *what = state_describe_data(name);
    const struct registry_machine *former =
        registry_machine(changes->registry, scheduler_lost_owner(changes->scheduler, name) ?: "");
    const char *machine;

    if (former != NULL && !strlist_has(&user->requirements->state.written, name))
        change_warn(change,
                    "%s was on %s before the restore or recovery, and is empty on any other machine: "
                    "apply the unit that writes it first",
                    what, former->hostname);
    if (place.home == NULL ||
        (own != NULL && strlist_has(&own->data, name) &&
         (change->before != NULL || (own->stage == HOME_USED && own->since >= place.home->since))))
        return;
    machine = registry_home_name(changes->registry, place.home);
    if (!gets_there(changes, user, &place))
        change_warn(change,
                    "%s has the data of %s on %s, and is empty or outdated on "
                    "any other machine: to use that data, %s%s%s",
                    what, place.home->unit, machine,
                    own != NULL ? "run fleetctl move UNIT " : "set MachineID=", machine,
                    own != NULL ? " --copied" : "");
    else if (place.binds && !is_destroyed(changes, place.home->unit) &&
             !user->requirements->state.is_concurrent &&
             registry_is_sticky(changes->registry, user->requirements) &&
             strlist_has(&user->requirements->state.written, name))
        change_warn(change,
                    "it runs on %s, where %s also writes to %s: choose another "
                    "name, or confirm that with MachineOf=%s",
                    machine, place.home->unit, what, place.home->unit);
}

/* The first replica stands for all. */
int check_foreign_data(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const bool is_template = unit_name_is_template(change->name);
    _cleanup_(freep) char *name = NULL;
    const struct requirements *r;
    const struct registry_unit *unit;
    const struct registry_home *home;

    if (!change_is_new(change) || (!is_template && change->requirements->state.used.count == 0))
        return 0;
    name = is_template ? registry_replica_name(change->name, 1) : xstrdup(change->name);
    unit = registry_unit(changes->registry, name);
    home = registry_recorded_home(changes->registry, name);
    r = change_first_instance(change);
    for (size_t i = 0; i < r->state.used.count; i++)
        check_data(changes, change,
                   &(struct data_user){name, r,
                                       home != NULL   ? home->machine_id
                                       : unit != NULL ? unit->target
                                                      : ""},
                   r->state.used.items[i]);
    return 0;
}

/* 'writers' maps new data to the first unit that writes it. */
static void find_second_writer(const struct unit_changes *changes, struct unit_change *change,
                               struct name_map *writers)
{
    const struct requirements *r = change->requirements;

    if (!registry_is_sticky(changes->registry, r) || r->has_machine_id ||
        r->machine_of.count + r->conflicts.count > 0 ||
        (strchr(change->name, '@') != NULL && !r->state.is_concurrent))
        return;
    for (size_t i = 0; i < r->state.written.count; i++) {
        const char *name = r->state.written.items[i], **first = NAME_MAP_ENSURE(writers, name, const char *);
        _cleanup_(freep) char *what = state_describe_data(name);

        if (*first == NULL)
            *first = change->name;
        else if (registry_data_owners(changes->registry, name)->count > 0)
            continue;
        else if (r->state.is_concurrent)
            change_warn(change,
                        "%s also writes to %s, but may get another machine, and then has other data: tie "
                        "the units together with MachineOf=",
                        *first, what);
        else
            change_warn(change,
                        "%s also writes to %s, and may get the same machine: choose "
                        "another name, or confirm that with MachineOf=%s",
                        *first, what, *first);
    }
}

int check_second_writers(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    struct name_map writers = {0};

    CHANGES_FOREACH (change, changes)
        if (change_is_new(change))
            find_second_writer(changes, change, &writers);
    name_map_done(&writers, NULL);
    return 0;
}

/* ---- data that gets another name ---- */

/* The first name in 'list' that is not in 'other'; NULL: there is none. */
static const char *find_missing(const struct strlist *list, const struct strlist *other)
{
    for (size_t i = 0; i < list->count; i++)
        if (!strlist_has(other, list->items[i]))
            return list->items[i];
    return NULL;
}

/* 'name' is the changed unit, or a replica of it. */
static void compare_state(struct unit_change *change, const char *name, const struct strlist *before)
{
    _cleanup_(requirements_freep) struct requirements *after = requirements_new(change_file(change), name);
    const char *dropped = find_missing(before, &after->state.directories),
               *added = find_missing(&after->state.directories, before);
    _cleanup_(freep) char *from = NULL, *to = NULL;

    if (dropped == NULL || added == NULL)
        return;
    from = state_describe_data(dropped);
    to = state_describe_data(added);
    change_warn(change,
                "%s uses %s instead of %s, and fleet copies no data: to keep the data, restore the "
                "old name, or stop the unit and move the data on its machine",
                streq(name, change->name) ? "it" : name, to, from);
}

/* The first replica stands for all. A home has the names with which its unit has last started. */
int check_renamed_data(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct registry_unit *unit =
        change->before != NULL ? registry_rollout_instance(changes->registry, change->before, 0) : NULL;
    const struct registry_home *home =
        registry_recorded_home(changes->registry, unit != NULL ? unit->name : change->name);

    if (!change_is_new(change))
        return 0;
    if (home != NULL && home->directories.count > 0)
        compare_state(change, home->unit, &home->directories);
    else if (unit != NULL && unit->requirements->state.directories.count > 0)
        compare_state(change, unit->name, &unit->requirements->state.directories);
    return 0;
}

/* ---- after a restore ---- */

/* The machine that has had data which no home has, or is yet to join and tell; NULL: there is none. A path
 * of the host is mostly no unit's data, so nothing waits for it. */
static const struct registry_machine *find_former_home(const struct unit_changes *changes, const char *name)
{
    const char *owner = scheduler_lost_owner(changes->scheduler, name);

    if (owner != NULL)
        return registry_machine(changes->registry, owner);
    if (name[0] == '/' || registry_data_owners(changes->registry, name)->count > 0)
        return NULL;
    return registry_first_unjoined(changes->registry);
}

/* Whether the change newly names the data, and no unit of the request provides it. */
static bool lacks_writer(const struct unit_changes *changes, const struct unit_change *change, char *name)
{
    const struct strlist data = {.items = &name, .count = 1};

    if (change->before != NULL && strlist_has(&change->before->requirements->state.used, name))
        return false;
    CHANGES_FOREACH (other, changes) {
        const struct requirements *r = change_requirements(other);

        if (r != NULL && (!r->job.ends || registry_is_sticky(changes->registry, r)) &&
            state_overlaps(&data, &r->state.written))
            return false;
    }
    return true;
}

/* Refuses a new reader or job whose data may be that of a unit which a restore has lost. */
int check_lost_data(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct requirements *r = change->requirements;

    if (registry_lost_since(changes->registry) == 0 || r->global || r->has_machine_id ||
        r->state.sticky == STICKY_NO)
        return 0;
    for (size_t i = 0; i < r->state.used.count; i++) {
        char *name = r->state.used.items[i];
        const struct registry_machine *former = find_former_home(changes, name);
        _cleanup_(freep) char *what = state_describe_data(name);

        if (former != NULL && lacks_writer(changes, change, name))
            return err_set(err, -EINVAL,
                           "%s %s on %s before the restore or recovery, and would be empty elsewhere: %s, or "
                           "set MachineID=",
                           what, former->awaited ? "may have been" : "was", former->hostname,
                           former->awaited ? "join that machine or confirm it lost"
                                           : "start the unit that writes it first");
    }
    return 0;
}
