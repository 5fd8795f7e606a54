/* SPDX-License-Identifier: Apache-2.0 */
/* Waits at the start until this host has an address for the other hosts: DHCP may respond after
 * network.target. fleetd tells systemd meanwhile that it is ready, so that the boot does not wait with it. */
#pragma once

#include "fleetd/config/config.h"

/* Blocks. SIGHUP, which the caller has blocked, replaces 'config' by the present content of the file. */
void address_wait(const char *config_file, struct config *config);
