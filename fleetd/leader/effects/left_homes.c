/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/effects/left_homes.h"

#include "fleetd/leader/state.h"
#include "fleetd/scheduler/homes/restore.h"
#include "raftstore/registry/homes/data.h"

#define CATCH_UP_MAX 1024u /* A host records no more uses. */

static void tell(struct leader *leader, const char *machine_id, char *unit)
{
    Fleet__DataUse left = FLEET__DATA_USE__INIT;

    left.name = unit;
    left.generation = registry_version(store_registry(leader->store));
    left.left = true;
    downlink_send(leader->downlink, machine_id, SESSION_DOWN(DATA_LEFT, .data_left = &left));
}

void left_homes_announce(struct leader *leader, const struct registry_changes *changes)
{
    const struct strlist *pairs = &changes->left_homes;

    for (size_t i = 0; i < pairs->count && scheduler_leads(leader->scheduler); i += 2)
        tell(leader, pairs->items[i], pairs->items[i + 1]);
}

/* A home that is new or in doubt must not erase the record of its rival. */
static bool supersedes(const struct registry_home *home, const char *machine_id, const Fleet__DataUse *use)
{
    return home != NULL && !streq(home->machine_id, machine_id) && home->since > use->generation &&
           home->stage == HOME_USED && home->backup_version == 0 && home->rival_id[0] == '\0';
}

/* A lost use under the name of the data would dispute the unit's next home after a clean. */
static bool is_superseded(const struct registry *registry, const char *machine_id, const Fleet__DataUse *use)
{
    const struct strlist *owners = registry_data_owners(registry, use->name);

    if (owners->count == 0 || !registry_is_lost_version(registry, use->generation))
        return supersedes(registry_recorded_home(registry, use->name), machine_id, use);
    for (size_t i = 0; i < owners->count; i++)
        if (!supersedes(registry_recorded_home(registry, owners->items[i]), machine_id, use))
            return false;
    return true;
}

void left_homes_catch_up(struct leader *leader, const char *machine_id, const Fleet__SessionOpen *open)
{
    for (size_t i = 0; i < open->n_data_uses && i < CATCH_UP_MAX; i++) {
        const Fleet__DataUse *use = open->data_uses[i];
        const char *interim = scheduler_interim_home(leader->scheduler, machine_id, use);

        /* The home's next assignment overwrites its record, so the next leader would see a rival. */
        if (interim != NULL)
            tell(leader, interim, use->name);
        if (!use->left && is_superseded(store_registry(leader->store), machine_id, use))
            tell(leader, machine_id, use->name);
    }
}
