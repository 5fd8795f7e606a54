/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/peers.h"

#include <errno.h>
#include <inttypes.h>

#include "base/str.h"
#include "raftstore/registry/state.h"

#define STEP_INVERSE UINT64_C(0x71de83e19937733d)
_Static_assert(((SERVER_ID_STEP * STEP_INVERSE) & INT64_MAX) == 1, "it undoes a multiplication by the step");

/* A machine's server id reserves this many next ids. Otherwise a host could join with one of them, and lock
 * the machine out when it discards its log. Two random ids are this close once in 2^42 pairs. */
#define RESERVED_STEPS (UINT64_C(1) << 20)

bool peers_is_member(const struct registry *registry, const char *machine_id, uint64_t server_id,
                     const uint8_t key[FINGERPRINT_SIZE])
{
    const struct registry_machine *machine = registry_machine(registry, machine_id);

    return machine != NULL && machine->registered && machine->server_id == server_id &&
           registry_has_key(machine) && registry_key_fits(machine, server_id, key, FINGERPRINT_SIZE);
}

bool peers_is_server_of(const struct registry *registry, const struct registry_machine *machine,
                        uint64_t server_id)
{
    return machine->registered && (server_id == machine->server_id ||
                                   (registry_level(registry) >= FEATURE_LEVEL_DISCARD && !machine->awaited &&
                                    server_id == server_id_next(machine->server_id)));
}

const struct registry_machine *peers_machine_of_server(const struct registry *registry, uint64_t server_id)
{
    const struct registry_machine *found = NULL;

    for (const struct registry_machine *machine = registry->machines; machine != NULL;
         machine = machine->hh.next) {
        if (!machine->registered || machine->server_id != server_id)
            continue;
        if (found != NULL)
            return NULL;
        found = machine;
    }
    return found;
}

/* Whether at most 'steps' calls of server_id_next() lead from one id to the other. */
static bool are_near(uint64_t a, uint64_t b, uint64_t steps)
{
    return (((a - b) * STEP_INVERSE + steps) & INT64_MAX) <= 2 * steps;
}

int peers_check_new_server(const struct registry *registry, const struct store_server *servers, size_t count,
                           const char *machine_id, uint64_t server_id, struct err *err)
{
    const struct registry_machine *known = registry_machine(registry, machine_id);
    const uint64_t own = known != NULL && known->registered ? known->server_id : 0;
    const uint64_t steps = own != 0 && server_id == server_id_next(own) ? 0 : RESERVED_STEPS;
    bool used = false;

    if (server_id == own)
        return 0;
    for (const struct registry_machine *other = registry->machines; other != NULL; other = other->hh.next)
        used =
            used || (other != known && other->server_id != 0 && are_near(other->server_id, server_id, steps));
    for (const struct registry_removed *other = registry->removed; other != NULL; other = other->hh.next)
        used =
            used || (are_near(other->server_id, server_id, steps) && !streq(other->machine_id, machine_id));
    for (size_t i = 0; i < count; i++)
        used = used || are_near(servers[i].id, server_id, steps);
    return used
               ? err_set(err, -EINVAL, "server id %016" PRIx64 " is or was in use, or is reserved", server_id)
               : 0;
}

int peers_check_server(const struct registry *registry, const char *machine_id, uint64_t server_id,
                       bool is_out, uint64_t leader_id, struct err *err)
{
    const struct registry_removed *removed = registry_removed(registry, machine_id);
    const struct registry_removed *former = registry_removed_server(registry, server_id);
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);

    for (size_t i = 0; i < count; i++)
        if (machines[i]->server_id == server_id && !streq(machines[i]->id, machine_id))
            return err_set(err, -EACCES, "server id %016" PRIx64 " belongs to machine %s", server_id,
                           machines[i]->id);
    if (former != NULL && !streq(former->machine_id, machine_id))
        return err_set(err, -EACCES, "server id %016" PRIx64 " belongs to machine %s, which was removed",
                       server_id, former->machine_id);
    if (removed != NULL &&
        (removed->server_id == server_id ? is_out : leader_id != 0 && leader_id != server_id))
        return err_set(err, -EACCES, "machine %s was removed from the cluster", machine_id);
    return 0;
}

int peers_check_present(const struct registry *registry, const char *machine_id, uint64_t server_id,
                        struct err *err)
{
    const struct registry_machine *machine = registry_machine(registry, machine_id);

    if (machine == NULL || !machine->registered || machine->server_id == server_id)
        return 0;
    return err_set(err, -EACCES,
                   "machine %s has joined again since it was server %016" PRIx64 ", and is server %016" PRIx64
                   " now",
                   machine_id, server_id, machine->server_id);
}

const struct registry_unit *registry_pod_of(const struct registry *registry, const struct registry_unit *unit)
{
    const struct requirements *r = unit->requirements;

    if (r->quadlet == NULL)
        return NULL;
    for (size_t i = 0; i < r->machine_of.count; i++) {
        const struct registry_unit *pod = registry_unit(registry, r->machine_of.items[i]);
        const struct quadlet *quadlet = pod != NULL ? pod->requirements->quadlet : NULL;

        if (quadlet != NULL && strlist_has(&quadlet->members, unit->name))
            return pod;
    }
    return r->quadlet->members.count > 0 ? unit : NULL;
}
