/* SPDX-License-Identifier: Apache-2.0 */
/* The cluster requests a URL from within, and so cannot see a firewall in front of it. This computer is a
 * visitor: it connects to the entry hosts' outer addresses, sends nothing, and warns if that fails. */
#pragma once

#include <jansson.h>

#include "base/str.h"

/* 'entry_hosts' is that member of a response to GET /urls/NAME, or NULL. Without 'urls', it tries the ports
 * of HTTP and HTTPS. All attempts share a few seconds. */
void outside_look(const json_t *entry_hosts, const struct strlist *urls);

/* The following functions are pure. */

#define OUTSIDE_PORTS_MAX 8u

/* Stores the TCP ports that the URLs need, each once. Returns their number. */
size_t outside_ports(const struct strlist *urls, unsigned ports[OUTSIDE_PORTS_MAX]);

struct outside_attempt {
    const char *hostname, *address;
    unsigned port;
    int error; /* An errno; 0: it has connected. */
};

/* The warning; NULL: all attempts have connected. The caller owns the text. */
char *outside_describe(const struct outside_attempt *attempts, size_t count, const struct strlist *urls);
