/* SPDX-License-Identifier: Apache-2.0 */
/* What the kernel knows of this host's ports. No packet is sent. */
#pragma once

#include <stdbool.h>

/* Whether a service could bind the port on all addresses, for TCP and UDP. */
bool port_is_free(unsigned port);

struct client_ports {
    unsigned low, high;
};

/* The ports from which the kernel chooses for a socket that names none. Both are 0 if it does not tell. */
struct client_ports port_client_range(void);

/* Logs a warning if the kernel uses ports of this range for outgoing connections. */
void port_check_range(unsigned first, unsigned last);
