/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/prepare/steps.h"

#include "base/cleanup.h"
#include "fleetd/agent/containers/device_check.h"
#include "fleetd/agent/containers/step.h"
#include "fleetd/agent/ports/entry_step.h"
#include "fleetd/agent/ports/ports.h"
#include "fleetd/agent/ports/private_step.h"
#include "fleetd/agent/ports/surge.h"
#include "fleetd/agent/prepare/files.h"

/* ExecPrepare= comes after the steps whose results it may use, and before the pull, for which it may log
 * in or build the image. Ports are closed as late as possible, because the previous revision may publish
 * them. The surge copy runs the finished revision. */
static const struct prepare_step *const steps[] = {
    &prepare_files_step,
    &state_check_step,
    &prepare_credentials_step,
    &prepare_ports_step,
    &health_step,
    &prepare_command_step,
    &prepare_devices_step,
    &prepare_container_step,
    &prepare_all_ports_step,
    &prepare_entry_step,
    &prepare_private_step,
    &prepare_surge_step,
};

_Static_assert(ARRAY_SIZE(steps) <= PREPARE_STEPS_MAX, "a preparation has a state for each step");

const struct prepare_step *prepare_step_at(size_t index)
{
    return index < ARRAY_SIZE(steps) ? steps[index] : NULL;
}
