/* SPDX-License-Identifier: Apache-2.0 */
/* Host names. Linux accepts any bytes (sethostname(2)). In the cluster, a host name consists of letters,
 * digits, ".", "-" and "_", and does not begin with "." or "-". */
#pragma once

#include <stdbool.h>

#define HOSTNAME_BYTES_MAX 253u /* The length of a DNS name. Linux allows 64. */

/* Changes 'name' into a valid host name, in place: "(none)" becomes "none", "my host" becomes "my-host". It
 * never gets longer. The result is "" if nothing is left. */
void hostname_clean(char *name);

/* Whether 'text' has the form of an IP address or a host name. */
bool hostname_or_address(const char *text);

#define MACHINE_NAMES ".machine"

/* A machine's DNS name, without the cluster's domain: "vps1.machine" for "VPS1.provider.example". NULL: it
 * has no host name. The caller owns it. */
char *hostname_machine_name(const char *hostname);

/* Whether two host names give the same name of a machine. */
bool hostname_shares_machine_name(const char *a, const char *b);

/* The host of "host:port" or "[address]:port". The caller owns it. */
char *hostname_of_address(const char *address);
