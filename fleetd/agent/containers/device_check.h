/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out whether this host has devices. fleetd's sandbox hides them, so a task looks (task.h). Only Podman
 * knows whether a CDI name resolves, so the task starts an empty container with it. */
#pragma once

#include "fleetd/agent/prepare/step.h"

/* The [Service] options of the task. The caller owns them. */
struct unit_file *device_check_service(const struct strlist *names);

/* Whether the task's output says that the host has the device. */
bool device_check_has(const char *output, const char *name);

/* The step that fails without one of the unit's devices. */
extern const struct prepare_step prepare_devices_step;
