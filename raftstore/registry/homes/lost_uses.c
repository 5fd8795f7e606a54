/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/homes/lost_uses.h"

#include <errno.h>

#include "raftstore/registry/state.h"

const struct name_map *registry_lost_uses(const struct registry *registry)
{
    return &registry->lost_uses;
}

/* 'home' may be NULL. */
static bool is_settled(const struct registry_home *home)
{
    return home != NULL && home->stage == HOME_USED && home->backup_version == 0 && home->rival_id[0] == '\0';
}

bool registry_lacks_lost_use(const struct registry *registry, const char *name, uint64_t generation)
{
    const struct lost_use *use = name_map_get(&registry->lost_uses, name);

    return use != NULL ? use->generation < generation
                       : name_map_count(&registry->lost_uses) < STORED_USES_MAX;
}

static void store(struct registry *registry, const Fleet__LostUse *message)
{
    struct lost_use *use = NAME_MAP_ENSURE(&registry->lost_uses, message->name, struct lost_use);

    use->generation = message->generation;
    registry_copy_id(use->machine_id, message->machine_id);
}

void registry_lost_uses_add(struct registry *registry, const Fleet__LostUse *message)
{
    if (strlen(message->machine_id) < MACHINE_ID_SIZE &&
        registry_lacks_lost_use(registry, message->name, message->generation))
        store(registry, message);
}

static void settle(struct registry *registry, const char *name)
{
    struct lost_use *use = name_map_get(&registry->lost_uses, name);

    if (use != NULL)
        use->machine_id[0] = '\0';
}

void registry_lost_uses_settle(struct registry *registry, const char *unit)
{
    const struct registry_home *home = registry_recorded_home(registry, unit);

    if (!is_settled(home))
        return;
    settle(registry, unit);
    for (size_t i = 0; i < home->data.count; i++)
        settle(registry, home->data.items[i]);
}

void registry_write_lost_uses(const struct registry *registry, struct snapshot_writer *writer)
{
    NAME_MAP_FOREACH (struct lost_use, use, &registry->lost_uses) {
        Fleet__LostUse message = FLEET__LOST_USE__INIT;

        message.name = (char *)name_map_name(use);
        message.machine_id = use->machine_id;
        message.generation = use->generation;
        snapshot_write(writer, &message.base);
    }
}

int registry_restore_lost_use(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    if (strlen(record->lost_use->machine_id) >= MACHINE_ID_SIZE ||
        name_map_get(&registry->lost_uses, record->lost_use->name) != NULL)
        return err_set(err, -EBADMSG, "the snapshot has an invalid use of a unit's data");
    store(registry, record->lost_use);
    return 0;
}
