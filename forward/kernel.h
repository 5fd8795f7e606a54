/* SPDX-License-Identifier: Apache-2.0 */
/* What the kernel says of service addresses, and the route that they need. */
#pragma once

#include <uv.h>

#include "base/err.h"
#include "base/network.h"

/* A program of this host, or a container, has tried to connect to an address without rules. */
typedef void kernel_on_asked(const char *address, void *data);

struct kernel;

int kernel_new(uv_loop_t *loop, kernel_on_asked *on_asked, void *data, struct kernel **ret, struct err *err);

/* Hosts without a default route could not send anything to these addresses. The route leads nowhere: the
 * rules change the address of each packet. */
int kernel_add_route(const struct network *network, struct err *err);
/* Adds the route again if it was deleted, as a network manager may do. Returns whether it was. */
bool kernel_restore_route(const struct network *network);
void kernel_remove_route(const struct network *network);

/* Whether this host has an address of the network itself. Returns it; the caller owns it. NULL: it has none.
 */
char *kernel_own_address(const struct network *network);
