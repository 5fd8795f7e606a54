/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/homes/replication.h"

#include "base/alloc.h"
#include "fleetd/scheduler/copy_state.h"
#include "raftstore/registry/homes/data.h"
#include "raftstore/registry/machine_names.h"

static struct replication count_instances(const struct scheduler *scheduler, const struct registry *registry,
                                          const struct registry_unit *unit, const struct name_set *gone,
                                          bool drained_remain)
{
    const struct registry_home *own =
        unit != NULL && unit->requirements->state.is_replicated ? registry_home_of(registry, unit) : NULL;
    _cleanup_(freep) char *prefix = NULL;
    struct replication result = {0};
    const struct registry_unit *other;
    struct ordered_cursor at;

    if (own == NULL)
        return result;
    prefix = xstrndup(unit->name, strcspn(unit->name, "@") + 1);
    at = registry_index_seek(registry, INDEX_ALL, "", prefix);
    while ((other = ordered_next_pointer(&at)) != NULL && str_has_prefix(other->name, prefix)) {
        const struct registry_home *home = registry_home_of(registry, other);
        const struct registry_machine *machine =
            home != NULL ? registry_machine(registry, home->machine_id) : NULL;
        bool serves;

        if (!streq(strrchr(other->name, '.'), strrchr(unit->name, '.')) ||
            (home == NULL && other->desired == UNIT_STATE_INACTIVE))
            continue;
        result.count++;
        if (machine == NULL || !machine->registered || machine->lost || streq(machine->id, own->machine_id) ||
            (gone != NULL && name_set_has(gone, machine->id)))
            continue;
        serves = other->desired == UNIT_STATE_LAUNCHED &&
                 scheduler_machine_state(scheduler, machine->id) == MACHINE_READY &&
                 copy_serves(scheduler_report(scheduler, machine->id, other->name));
        result.keeping += serves || home->stage == HOME_USED;
        result.serving += serves && (drained_remain || machine->availability != MACHINE_DRAINING);
    }
    result.is_available = 2 * result.serving > result.count;
    return result;
}

struct replication replication_without(const struct scheduler *scheduler, const struct registry *registry,
                                       const struct registry_unit *unit, const struct name_set *gone)
{
    return count_instances(scheduler, registry, unit, gone, true);
}

struct replication replication_after_drain(const struct scheduler *scheduler, const struct registry *registry,
                                           const struct registry_unit *unit, const struct name_set *gone)
{
    return count_instances(scheduler, registry, unit, gone, false);
}

char *replication_describe(struct replication replication)
{
    if (replication.keeping == 0)
        return xstrdup("no other machine is left with its replicated data");
    return xasprintf("its replicated data %s (%u of %u instances remain active)",
                     replication.is_available ? "stays available" : "lacks a majority", replication.serving,
                     replication.count);
}

char *replication_remedy(const struct scheduler *scheduler, const struct registry *registry,
                         const struct registry_home *home)
{
    const struct replication rest =
        replication_without(scheduler, registry, registry_unit(registry, home->unit), NULL);
    const struct registry_machine *machine = registry_machine(registry, home->machine_id);
    _cleanup_(freep) char *state = replication_describe(rest), *removal = NULL;

    if (rest.keeping == 0)
        return registry_home_restore_text(registry, home->unit);
    if (!rest.is_available && 2 * rest.keeping > rest.count)
        return xasprintf(
            "restore nothing, because %u of %u instances still have its replicated data; wait until they "
            "are active, or repair them (fleetctl status)",
            rest.keeping, rest.count);
    if (!rest.is_available)
        return xasprintf(
            "bring other instances back first, because %s; if that is impossible, save the data of the "
            "remaining ones, and restore the whole application from a backup",
            state);
    if (machine != NULL && machine->registered)
        removal = xasprintf(", and remove the old one (fleetctl remove-machine %s)",
                            registry_machine_argument(registry, machine->id));
    return xasprintf(
        "restore nothing, because %s: join a new machine if none is free%s; unless its application "
        "replaces the instance by itself, then run: fleetctl move %s --empty",
        state, removal ?: "", home->unit);
}
