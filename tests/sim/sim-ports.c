/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates fleetd/agent/ports/port_probe.h and listener.h. A process listens on the ports of its unit file.
 * Other programs have every seventh port. There is no packet filter, so private ports count as closed at
 * once. */
#include <config.h>

#include <stdlib.h>

#include "fleetd/agent/health/inspection.h"
#include "fleetd/agent/ports/listener.h"
#include "fleetd/agent/ports/port_map.h"
#include "fleetd/agent/ports/port_probe.h"
#include "fleetd/agent/ports/private_ports.h"
#include "tests/sim/sim-systemd.h"

enum listener port_listener(unsigned port, const char *service)
{
    for (const struct sim_unit *unit = sim_systemd_units(sim.current); unit != NULL; unit = unit->next)
        for (size_t i = 0; unit->running && i < unit->running_ports.count; i++)
            if (unit->running_ports.items[i].port == port)
                return LISTENER_OWN;
    return sim_surge_listens(sim.current, port) ? LISTENER_OWN : LISTENER_NONE;
}

/* No proxy runs here. */
enum listener port_listener_exactly(unsigned port, const char *service)
{
    return port_listener(port, service);
}

bool port_is_free(unsigned port)
{
    return port % 7 != 0 && port_listener(port, NULL) == LISTENER_NONE;
}

void port_check_range(unsigned first, unsigned last)
{
}

/* A simulated agent has no address of its own, so it probes nothing. */
void inspection_init(struct inspection *inspection, const char *unit, struct revision *written)
{
    abort();
}

void inspection_init_ports(struct inspection *inspection, const char *unit, const struct unit_file *file,
                           const struct service_rules *service, const struct agent_ports *dynamic)
{
}

void inspection_run(struct inspection_round *round)
{
    abort();
}

/* NOLINTBEGIN(bugprone-reserved-identifier): the linker's --wrap chooses these names. */
uint64_t __wrap_private_ports_advance(struct agent *agent);
int __wrap_private_ports_check(const struct agent *agent, const char **ret_error);
void __wrap_private_ports_fill_health(const struct agent *agent, Fleet__HostHealth *health);

uint64_t __wrap_private_ports_advance(struct agent *agent)
{
    return UINT64_MAX;
}

int __wrap_private_ports_check(const struct agent *agent, const char **ret_error)
{
    return 1;
}

void __wrap_private_ports_fill_health(const struct agent *agent, Fleet__HostHealth *health)
{
}
/* NOLINTEND(bugprone-reserved-identifier) */
