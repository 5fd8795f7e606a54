/* SPDX-License-Identifier: Apache-2.0 */
/* Makes systemd load the units' files: links them into its search path, enables those with an [Install]
 * section, and reloads systemd if it holds an older content. Removes them again. */
#pragma once

#include "fleetd/agent/state.h"

void systemd_link_units(struct agent *agent, struct local_unit **units, size_t count);

/* Asks systemd whether it has loaded the unit from our file, and whether it needs a reload. */
void systemd_check_loaded(struct agent *agent, struct local_unit *unit);

/* Reloads systemd for these units. */
void systemd_reload(struct agent *agent, struct local_unit **units, size_t count);

/* Disables and unlinks the stopped units, and removes their files. */
void systemd_remove_units(struct agent *agent, struct local_unit **units, size_t count);
