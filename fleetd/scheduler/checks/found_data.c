/* SPDX-License-Identifier: Apache-2.0 */
/* Before a sticky unit first uses a name of data that the registry does not know, the hosts are asked for it.
 * A machine must not attract units, so its response leads only to a warning. */
#include <config.h>

#include "base/alloc.h"
#include "fleetd/scheduler/checks/rows.h"
#include "fleetd/scheduler/placement/machine_facts.h"
#include "raftstore/registry/homes/data.h"
#include "raftstore/registry/replicas.h"
#include "units/name.h"

#define LEVEL_TELLS   13u /* Older hosts ignore the query. */
#define INSTANCES_MAX 16u /* Of one template. */
#define PEERS_MAX     8u  /* In a chain of MachineOf=. */
#define NAMED_MAX     3u

/* Where the unit may start. */
struct destination {
    const char *machine_id; /* NULL: the rules decide. */
    const struct requirements *rules;
};

static struct destination find_destination(const struct unit_changes *changes, const char *name,
                                           const struct requirements *r)
{
    const struct registry *registry = changes->registry;
    const struct registry_home *home = registry_recorded_home(registry, name);
    const struct data_place place = registry_find_data(registry, &(struct data_user){name, r, ""}, NULL);

    if (home != NULL && home->stage != HOME_EMPTY)
        return (struct destination){home->machine_id, r};
    if (place.binds)
        return (struct destination){place.home->machine_id, r};
    for (unsigned i = 0; i < PEERS_MAX && r->machine_of.count > 0; i++) {
        const struct registry_unit *peer = registry_unit(registry, r->machine_of.items[0]);
        const struct unit_change *change = changes_find(changes, r->machine_of.items[0]);

        if (peer != NULL && peer->target[0] != '\0')
            return (struct destination){peer->target, r};
        if (change == NULL || change->destroy)
            break;
        r = change_requirements(change);
    }
    return (struct destination){NULL, r};
}

/* Counts the machines on which the unit may start, and those among them that are not in 'having'. */
static size_t count_machines(const struct registry *registry, struct destination to,
                             const struct strlist *having, size_t *ret_lacking)
{
    _cleanup_(freep) struct plan_label *labels = NULL;
    size_t all, count = 0;
    _cleanup_(freep) struct plan_machine *machines = machine_facts_new(registry, &labels, &all);

    *ret_lacking = 0;
    for (size_t i = 0; i < all; i++) {
        const struct plan_facts only = {.machines = &machines[i], .machine_count = 1};
        _cleanup_(freep) char *unmet = to.machine_id == NULL ? plan_unmet_option(&only, to.rules) : NULL;

        if (to.machine_id != NULL ? !streq(to.machine_id, machines[i].id) : unmet != NULL)
            continue;
        count++;
        *ret_lacking += !strlist_has(having, machines[i].id);
    }
    return count;
}

/* "node1, node2, node3 and 2 more". The caller owns the text. */
static char *name_machines(const struct registry *registry, const struct strlist *ids)
{
    struct strbuf text = {0};

    for (size_t i = 0; i < ids->count && i < NAMED_MAX; i++)
        strbuf_addf(&text, "%s%s", i > 0 ? ", " : "", registry_machine(registry, ids->items[i])->hostname);
    if (ids->count > NAMED_MAX)
        strbuf_addf(&text, " and %zu more", ids->count - NAMED_MAX);
    return strbuf_take(&text);
}

static void warn(const struct unit_changes *changes, struct unit_change *change, const char *unit,
                 const struct requirements *r, const char *name, const struct strlist *having)
{
    const struct destination to = find_destination(changes, unit, r);
    _cleanup_(freep) char *what = state_describe_data(name),
                          *hosts = name_machines(changes->registry, having);
    const char *host = having->count == 1 ? hosts : "MACHINE";
    size_t lacking;

    if (count_machines(changes->registry, to, having, &lacking) <= 1 && lacking == 0)
        return;
    change->misses_data |= lacking > 0 && !to.rules->has_machine_id;
    change_warn(change,
                "%s already has data on %s, but %s may start on another machine: to use that data, set "
                "MachineID=%s before the first start, or afterwards run: fleetctl move %s %s --copied",
                what, hosts, streq(unit, change->name) ? "the unit" : unit, host, unit, host);
}

static void check_instance(const struct unit_changes *changes, struct unit_change *change, const char *unit,
                           const struct requirements *r)
{
    for (size_t i = 0; i < r->state.directories.count; i++) {
        const char *name = r->state.directories.items[i];
        _cleanup_(strlist_done) struct strlist having = {0};

        if (registry_data_owners(changes->registry, name)->count == 0)
            changes->find_data(changes->data, name, &having);
        if (having.count > 0)
            warn(changes, change, unit, r, name, &having);
    }
}

/* Replicas that share a name of data have one warning. */
static void check_replicas(const struct unit_changes *changes, struct unit_change *change)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    const size_t most = change_requirements(change)->state.is_shared ? 1 : INSTANCES_MAX;
    size_t checked = 0;

    change_add_instances(changes, change, &names);
    for (size_t i = 0; i < names.count && checked < most; i++) {
        _cleanup_(requirements_freep) struct requirements *r = NULL;

        if (!change_is_new(change) && registry_recorded_home(changes->registry, names.items[i]) != NULL)
            continue;
        r = requirements_new(change_file(change), names.items[i]);
        check_instance(changes, change, names.items[i], r);
        checked++;
    }
}

static bool has_host_that_tells(const struct registry *registry)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);

    for (size_t i = 0; i < count; i++)
        if (machines[i]->level >= LEVEL_TELLS)
            return true;
    return false;
}

/* Only the unit's own names count, so no host is asked for any other text. */
static void check_expected(const struct unit_changes *changes, struct unit_change *change,
                           const struct requirements *r)
{
    for (size_t i = 0; change->expected_data != NULL && i < change->expected_data->count; i++) {
        const char *name = change->expected_data->items[i];
        _cleanup_(strlist_done) struct strlist having = {0};

        if (!strlist_has(&r->state.used, name) || registry_data_owners(changes->registry, name)->count > 0)
            continue;
        if (has_host_that_tells(changes->registry) && changes->find_data(changes->data, name, &having) &&
            having.count == 0)
            strlist_add(&change->absent_data, name);
    }
}

int check_found_data(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    if (changes->find_data == NULL)
        return 0;
    CHANGES_FOREACH (change, changes) {
        const struct requirements *r = change_requirements(change);
        const bool starts =
            change->desired == FLEET__DESIRED_STATE__DESIRED_LAUNCHED &&
            (change->before == NULL || registry_wanted_state(change->before) != UNIT_STATE_LAUNCHED);

        if (r != NULL)
            check_expected(changes, change, r);
        if (r == NULL || !(starts || change->scales || change_is_new(change)) ||
            !registry_is_sticky(changes->registry, r) || !has_host_that_tells(changes->registry))
            continue;
        if (unit_name_is_template(change->name))
            check_replicas(changes, change);
        else
            check_instance(changes, change, change->name, r);
    }
    return 0;
}
