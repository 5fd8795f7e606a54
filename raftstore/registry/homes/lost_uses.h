/* SPDX-License-Identifier: Apache-2.0 */
/* The machine that has last used a unit's data in the changes that a restore or recovery has lost. Only that
 * machine can tell, so the registry keeps its word for later leaders until the data has a settled home. A use
 * can hold back a start, but attracts no unit (fleetd/scheduler/homes/restore.h). Pure. */
#pragma once

#include "base/name_map.h"
#include "raftstore/registry/homes/homes.h"

#define STORED_USES_MAX 8192u /* Further ones are not stored. */

struct lost_use {
    uint64_t generation;
    char machine_id[MACHINE_ID_SIZE]; /* "": it is settled. */
};

/* Whether the data has had a settled home since. Machines may still report that use, or earlier ones. */
static inline bool lost_use_is_settled(const struct lost_use *use)
{
    return use->machine_id[0] == '\0';
}

/* The values are of struct lost_use, by the name of a unit or of its data. */
const struct name_map *registry_lost_uses(const struct registry *registry);

/* Whether the registry would store a use of this generation. */
bool registry_lacks_lost_use(const struct registry *registry, const char *name, uint64_t generation);
