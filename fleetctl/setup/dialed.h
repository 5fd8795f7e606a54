/* SPDX-License-Identifier: Apache-2.0 */
/* The address at which this computer reaches a host's sshd. Behind NAT, the host itself does not know it. */
#pragma once

#include "fleetctl/options.h"

/* Asks ssh for the name behind an alias, and resolves it. Returns "" if the login goes through another host,
 * or if the name has not exactly one IPv4 address. The caller owns the text. */
char *dialed_address(const struct ctl_options *o, const char *destination);
