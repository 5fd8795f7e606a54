/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates fleetd/agent/ports/port_probe.h. A process listens on the ports of its unit file. Other programs
 * have every seventh port. */
#include <config.h>

#include "fleetd/agent/ports/port_map.h"
#include "fleetd/agent/ports/port_probe.h"
#include "tests/sim/sim-systemd.h"

bool port_has_listener(unsigned port)
{
    for (const struct sim_unit *unit = sim_systemd_units(sim.current); unit != NULL; unit = unit->next)
        for (size_t i = 0; unit->running && i < unit->running_ports.count; i++)
            if (unit->running_ports.items[i].port == port)
                return true;
    return sim_surge_listens(sim.current, port);
}

bool port_is_free(unsigned port)
{
    return port % 7 != 0 && !port_has_listener(port);
}

void port_check_range(unsigned first, unsigned last)
{
}
