/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates fleetd/agent/ports/port_probe.h and listener.h. A process listens on the ports of its unit file.
 * Other programs have every seventh port. */
#include <config.h>

#include "fleetd/agent/ports/listener.h"
#include "fleetd/agent/ports/port_map.h"
#include "fleetd/agent/ports/port_probe.h"
#include "tests/sim/sim-systemd.h"

enum listener port_listener(unsigned port, const char *service)
{
    for (const struct sim_unit *unit = sim_systemd_units(sim.current); unit != NULL; unit = unit->next)
        for (size_t i = 0; unit->running && i < unit->running_ports.count; i++)
            if (unit->running_ports.items[i].port == port)
                return LISTENER_OWN;
    return sim_surge_listens(sim.current, port) ? LISTENER_OWN : LISTENER_NONE;
}

bool port_is_free(unsigned port)
{
    return port % 7 != 0 && port_listener(port, NULL) == LISTENER_NONE;
}

void port_check_range(unsigned first, unsigned last)
{
}
