/* SPDX-License-Identifier: Apache-2.0 */
/* Which announced ports are closed to hosts outside the cluster (docs/guide/network.md). Pure. */
#pragma once

#include "units/requirements.h"

enum port_closing {
    PORT_STAYS_OPEN,
    PORT_CLOSES_PUBLISHED, /* fleet publishes it for a container. Closed unless private_ports is "no". */
    PORT_CLOSES_PLAIN,     /* The unit listens in the host's network. Closed if private_ports is "all". */
    PORT_CLOSES_ALWAYS,    /* Such a unit has PrivatePorts=yes. */
};

enum port_closing privacy_of_port(const struct requirements *r, const struct announced_port *port);

/* Whether the port is closed. The two flags say what the setting private_ports covers. */
bool privacy_closes(const struct requirements *r, const struct announced_port *port, bool closes_published,
                    bool closes_plain);
