/* SPDX-License-Identifier: Apache-2.0 */
/* Checks new unit files that name the data of another unit (raftstore/registry/homes/data.h). */
#include <config.h>

#include "fleetd/api/units/batch.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/homes/restore.h"
#include "raftstore/registry/homes/data.h"
#include "raftstore/registry/replicas.h"
#include "units/name.h"

static bool is_destroyed(const struct batch *batch, const char *name)
{
    const struct registry_unit *unit = registry_unit(batch->registry, name);
    const struct item *item;

    if (unit == NULL)
        return true;
    name = registry_history_owner(batch->registry, unit)->name;
    HASH_FIND_STR(batch->by_name, name, item);
    return (item != NULL && item->destroy) || strlist_has(&batch->pruned, name);
}

/* Whether the unit is certain to run on the machine of 'place'. */
static bool gets_there(const struct batch *batch, const struct data_user *user,
                       const struct data_place *place)
{
    const struct requirements *r = user->requirements;
    const struct registry_home *home = place->home;

    if (r->has_machine_id)
        return str_has_prefix(home->machine_id, r->machine_id) ||
               streq(registry_home_name(batch->registry, home), r->machine_id);
    for (size_t i = 0; i < r->machine_of.count; i++) {
        const struct registry_unit *peer = registry_unit(batch->registry, r->machine_of.items[i]);

        if (peer != NULL && streq(peer->target, home->machine_id))
            return true;
    }
    if (user->machine_id[0] != '\0')
        return streq(user->machine_id, home->machine_id);
    return (place->binds || is_destroyed(batch, home->unit)) &&
           streq(registry_find_data(batch->registry, user, NULL).home->machine_id, home->machine_id);
}

static void check_data(const struct batch *batch, struct item *item, const struct data_user *user,
                       const char *name)
{
    const struct data_place place = registry_find_data(batch->registry, user, name);
    const struct registry_home *own = registry_recorded_home(batch->registry, user->unit);
    _cleanup_(freep) char *what = state_describe_data(name);
    const struct registry_machine *former =
        registry_machine(batch->registry, scheduler_lost_owner(batch->scheduler, name) ?: "");
    const char *machine;

    if (former != NULL && !strlist_has(&user->requirements->state.written, name))
        strlist_take(
            &item->warnings,
            xasprintf("%s was on %s before the restore or recovery, and is empty on any other machine: "
                      "apply the unit that writes it first",
                      what, former->hostname));
    if (place.home == NULL || (own != NULL && strlist_has(&own->data, name) &&
                               (item->before != NULL || own->since >= place.home->since)))
        return;
    machine = registry_home_name(batch->registry, place.home);
    if (!gets_there(batch, user, &place))
        strlist_take(&item->warnings, xasprintf("%s has the data of %s on %s, and is empty or outdated on "
                                                "any other machine: to use that data, %s%s%s",
                                                what, place.home->unit, machine,
                                                own != NULL ? "run fleetctl move UNIT " : "set MachineID=",
                                                machine, own != NULL ? " --copied" : ""));
    else if (place.binds && !is_destroyed(batch, place.home->unit) &&
             registry_is_sticky(batch->registry, user->requirements) &&
             strlist_has(&user->requirements->state.written, name))
        strlist_take(&item->warnings, xasprintf("it runs on %s, where %s also writes to %s: choose another "
                                                "name, or confirm that with MachineOf=%s",
                                                machine, place.home->unit, what, place.home->unit));
}

/* The first replica stands for all. */
void batch_find_foreign_data(const struct batch *batch, struct item *item)
{
    _cleanup_(freep) char *name =
        unit_name_is_template(item->name) ? registry_replica_name(item->name, 1) : xstrdup(item->name);
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(requirements_freep) struct requirements *r = NULL;
    const struct registry_unit *unit = registry_unit(batch->registry, name);
    const struct registry_home *home = registry_recorded_home(batch->registry, name);
    struct data_user user = {name, NULL, home != NULL ? home->machine_id : unit != NULL ? unit->target : ""};

    if ((item->requirements->state.used.count == 0 && streq(name, item->name)) ||
        unit_file_parse(item->text.text, item->text.size, &file, NULL) < 0)
        return;
    user.requirements = r = requirements_new(file, name);
    for (size_t i = 0; i < r->state.used.count; i++)
        check_data(batch, item, &user, r->state.used.items[i]);
}

/* ---- after a restore ---- */

/* The machine that has had data which no home has, or is yet to join and tell; NULL: there is none. A path
 * of the host is mostly no unit's data, so nothing waits for it. */
static const struct registry_machine *find_former_home(const struct batch *batch, const char *name)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(batch->registry, &count);
    const char *owner = scheduler_lost_owner(batch->scheduler, name);

    if (owner != NULL)
        return registry_machine(batch->registry, owner);
    if (name[0] == '/' || registry_data_owners(batch->registry, name)->count > 0)
        return NULL;
    for (size_t i = 0; i < count; i++)
        if (machines[i]->registered && machines[i]->awaited && !machines[i]->lost)
            return machines[i];
    return NULL;
}

/* Whether the item newly names the data, and no unit of the request provides it. */
static bool lacks_writer(const struct batch *batch, const struct item *item, char *name)
{
    const struct strlist data = {.items = &name, .count = 1};

    if (item->before != NULL && strlist_has(&item->before->requirements->state.used, name))
        return false;
    for (size_t i = 0; i < batch->count; i++) {
        const struct requirements *r = batch_requirements(&batch->items[i]);

        if (r != NULL && (!r->job.ends || registry_is_sticky(batch->registry, r)) &&
            state_overlaps(&data, &r->state.written))
            return false;
    }
    return true;
}

int batch_check_lost_data(const struct batch *batch, const struct item *item, struct err *err)
{
    const struct requirements *r = item->requirements;

    if (registry_lost_since(batch->registry) == 0 || r == NULL || r->global || r->has_machine_id ||
        r->state.sticky == STICKY_NO)
        return 0;
    for (size_t i = 0; i < r->state.used.count; i++) {
        char *name = r->state.used.items[i];
        const struct registry_machine *former = find_former_home(batch, name);
        _cleanup_(freep) char *what = state_describe_data(name);

        if (former != NULL && lacks_writer(batch, item, name))
            return err_set(err, -EINVAL,
                           "%s %s on %s before the restore or recovery, and would be empty elsewhere: %s, or "
                           "set MachineID=",
                           what, former->awaited ? "may have been" : "was", former->hostname,
                           former->awaited ? "join that machine or confirm it lost"
                                           : "start the unit that writes it first");
    }
    return 0;
}
