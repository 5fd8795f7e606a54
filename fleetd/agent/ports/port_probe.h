/* SPDX-License-Identifier: Apache-2.0 */
/* What the kernel knows of this host's ports. No packet is sent. */
#pragma once

#include <stdbool.h>

/* Whether a service could bind the port on all addresses, for TCP and UDP. */
bool port_is_free(unsigned port);

/* Logs a warning if the kernel uses ports of this range for outgoing connections. */
void port_check_range(unsigned first, unsigned last);
