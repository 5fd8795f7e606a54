/* SPDX-License-Identifier: Apache-2.0 */
/* What a reboot means for the other instances of a unit: whether one serves meanwhile, and whether one is
 * down for another reboot. The instances of a global unit are its copies on the other machines. */
#pragma once

#include "fleetd/scheduler/state.h"

/* The machine whose reboot takes the unit down, or has done so; NULL: none. A unit that could not leave loses
 * its place when the machine counts as lost, and gets it back after the boot. */
const struct registry_machine *reboot_that_stops(const struct scheduler *scheduler,
                                                 const struct registry_unit *unit);

/* Which machines with a reboot count as down. */
enum reboot_horizon {
    HORIZON_REBOOTING, /* Those that may have their order. */
    HORIZON_DRAINING,  /* Also those that are being drained for it. */
};

/* Whether the unit is active on the host, and the host does not count as down. 'host' may be NULL. */
bool reboot_spares(const struct scheduler *scheduler, const struct host *host,
                   const struct registry_unit *unit, enum reboot_horizon horizon);

/* Whether an instance of the unit's template, or a copy of the global unit, is spared on another machine. */
bool reboot_has_other_instance(const struct scheduler *scheduler, const struct registry_unit *unit,
                               const char *machine_id, enum reboot_horizon horizon);
