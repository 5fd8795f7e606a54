/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/members.h"

#include "fleetd/leader/state.h"

void leader_learn_members(struct leader *leader)
{
    if (known_members_learn(leader->machine, leader->store))
        leader->callbacks->on_members(leader->data);
}

/* A host that keeps no data gets the members' addresses when its session begins. It must also learn of later
 * members, or it would know none when the first ones have gone. */
void leader_announce_members(struct leader *leader)
{
    const struct strlist *peers = &local_machine_member(leader->machine)->peers;
    Fleet__Members members = FLEET__MEMBERS__INIT;
    size_t count;
    const struct registry_machine *const *machines = registry_machines(store_registry(leader->store), &count);

    if (known_members_are(leader->machine, &leader->announced))
        return;
    strlist_copy(&leader->announced, peers);
    members.addresses = peers->items;
    members.n_addresses = peers->count;
    for (size_t i = 0; i < count; i++)
        downlink_send(leader->downlink, machines[i]->id, SESSION_DOWN(MEMBERS, .members = &members));
}
