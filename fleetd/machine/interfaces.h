/* SPDX-License-Identifier: Apache-2.0 */
/* Asks the kernel about the addresses of this host's network interfaces. */
#pragma once

#include <stdbool.h>

#include "base/str.h"

/* Whether this IPv4 or IPv6 address belongs to this host. False for any other text. */
bool interfaces_have(const char *ip);

/* The address from which this host would connect to the first of the peers ("ip:port") that is another host
 * and has a route; "": there is none. The caller owns it. */
char *interfaces_source(const struct strlist *peers);

/* Returns a descriptor for interfaces_changed(), or -1. */
int interfaces_watch(void);
/* Whether an address or an IPv4 route has changed since the last call. Does not block. */
bool interfaces_changed(int watch);
