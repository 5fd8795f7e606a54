/* SPDX-License-Identifier: Apache-2.0 */
/* Gives units their credentials (docs/design/credentials.md): the step of the prepare phase, and the same for
 * templates that systemd instantiates (agent_want_shared_template()). */
#pragma once

#include "fleetd/agent/prepare/step.h"

extern const struct prepare_step prepare_credentials_step;
