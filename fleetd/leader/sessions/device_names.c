/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/sessions/device_names.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/placement/devices.h"
#include "raftstore/registry/feature_level.h"
#include "units/quadlet/devices.h"

void leader_send_device_names(struct leader *leader)
{
    const struct registry *registry = store_registry(leader->store);
    _cleanup_(strlist_done) struct strlist names = {0};
    Fleet__DeviceNames message = FLEET__DEVICE_NAMES__INIT;
    char digest[DEVICES_DIGEST_SIZE];
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);

    if (registry_level(registry) < FEATURE_LEVEL_DEVICES)
        return;
    api_device_names(leader->api, &names);
    devices_digest(&names, digest);
    message.names = names.items;
    message.n_names = names.count;
    for (size_t i = 0; i < count; i++)
        if (!streq(devices_checked_by(machines[i]), digest) &&
            scheduler_machine_state(leader->scheduler, machines[i]->id) == MACHINE_READY)
            downlink_send(leader->downlink, machines[i]->id,
                          SESSION_DOWN(DEVICE_NAMES, .device_names = &message));
}
