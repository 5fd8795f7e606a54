/* SPDX-License-Identifier: Apache-2.0 */
/* The requirements and the number of replicas that a unit has after a request. */
#include <config.h>

#include "fleetd/api/units/batch.h"
#include "units/name.h"

const struct requirements *batch_requirements(const struct item *item)
{
    if (item->requirements != NULL)
        return item->requirements;
    return item->before != NULL ? item->before->requirements : NULL;
}

size_t batch_replica_count(const struct item *item)
{
    if (item->replicas != UINT64_MAX)
        return item->replicas;
    return batch_requirements(item) != NULL ? change_replicas(item->before, batch_requirements(item)) : 0;
}

size_t batch_replicas_wanted(const struct item *item)
{
    const bool is_started =
        item->desired == FLEET__DESIRED_STATE__DESIRED_UNCHANGED
            ? item->before != NULL && item->before->replicas.desired != UNIT_STATE_INACTIVE
            : item->desired != FLEET__DESIRED_STATE__DESIRED_INACTIVE;

    return is_started && !item->destroy && unit_name_is_template(item->name) ? batch_replica_count(item) : 0;
}
