/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the kernel's rules for service addresses as the cluster wants them (docs/guide/service-discovery.md).
 *
 * It serves an address from the first time that a program of this host asks for it, by name or by connecting
 * to it, until no service has it any more. The kernel's table is the only memory: after a restart, the
 * addresses that have rules there are served on. */
#pragma once

#include <uv.h>

#include "base/err.h"

/* Begins to work, for as long as the program runs, and tells systemd when it is ready. 'socket': fleetd's. */
int forwarder_new(uv_loop_t *loop, const char *socket, struct err *err);
