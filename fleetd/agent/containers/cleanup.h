/* SPDX-License-Identifier: Apache-2.0 */
/* Removes the container or pod of a failed unit from Podman. The unit's own "podman rm" may have been killed
 * with it, as at the end of a lease. Podman then lists the container as running, and keeps its name, ports
 * and volumes. The unit is neither started nor removed during the cleanup. */
#pragma once

#include "fleetd/agent/state.h"

/* Begins or ends the unit's cleanup. Call it before the unit is planned. */
void container_cleanup_review(struct agent *agent, struct local_unit *unit);

/* Begins the cleanup after a surge copy that has stopped. Returns false while the unit has another cleanup.
 */
bool container_cleanup_surge(struct agent *agent, struct local_unit *unit, const struct helper *helper);

/* Accepts NULL. */
void container_cleanup_free(struct container_cleanup *cleanup);
