/* SPDX-License-Identifier: Apache-2.0 */
/* The address at which this computer reaches a host's sshd. Behind NAT, the host itself does not know it. */
#pragma once

#include <netinet/in.h>

struct ctl_options;

struct dialed {
    char address[INET_ADDRSTRLEN];
    char port[sizeof "65535"];
};

/* Asks ssh for the name behind an alias, and resolves it. The address is "" if the login goes through another
 * host, or if the name has not exactly one IPv4 address. */
struct dialed dialed_find(const struct ctl_options *o, const char *destination);
