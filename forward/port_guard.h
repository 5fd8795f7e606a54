/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the kernel's rules for private ports as fleetd's list says (protocol/private_ports.h). It does not
 * need a running fleetd, and it leaves the rules in place when it ends. */
#pragma once

#include <uv.h>

#include "base/err.h"

/* Begins to work, for as long as the program runs. */
int port_guard_start(uv_loop_t *loop, struct err *err);
