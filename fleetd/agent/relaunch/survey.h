/* SPDX-License-Identifier: Apache-2.0 */
/* Asks systemd for a service that is down, and for the units that its start would start or stop, one after
 * the other. systemd knows the drop-ins and the implicit dependencies, which the unit file lacks. */
#pragma once

#include "fleetd/agent/state.h"

/* The unit is busy until 'relaunch.survey' has systemd's facts. After an error, that is NULL, and the next
 * survey is due in a minute. */
void relaunch_survey(struct agent *agent, struct local_unit *unit);
