/* SPDX-License-Identifier: Apache-2.0 */
/* The problem "disk-low": which disk it is, what takes its space, and the command that frees the most. */
#pragma once

#include "fleetd/scheduler/machines.h"
#include "fleetd/scheduler/problems/findings.h"

struct scheduler;

/* Copies the uses from a heartbeat. A unit counts only if its home is this machine. */
void low_disk_take_uses(const struct scheduler *scheduler, const char *machine_id,
                        const Fleet__HostHealth *message, struct host_health *health);
bool low_disk_has_changed(const struct host_health *before, const struct host_health *now);

void low_disk_find(const struct registry_machine *machine, const struct host_health *health,
                   struct findings *out);
