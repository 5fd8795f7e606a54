/* SPDX-License-Identifier: Apache-2.0 */
/* The step that waits for the proxy of this host to give up a port of Publish=tcp:// that the revision takes.
 * The assignment of that revision ends the route, but the proxy needs a moment to reload. */
#pragma once

#include "fleetd/agent/prepare/step.h"

extern const struct prepare_step prepare_entry_step;
