/* SPDX-License-Identifier: Apache-2.0 */
/* The cluster requests a URL from within, and so cannot see a firewall in front of it. This computer is a
 * visitor: it connects to the entry hosts' outer addresses, sends nothing, and warns if that fails. */
#pragma once

#include <jansson.h>

#include "base/str.h"

/* What a command has made public. */
struct outside {
    json_t *entry_hosts; /* NULL: nothing. */
    struct strlist urls; /* Without any, the ports of HTTP and HTTPS are tried. */
};

void outside_done(struct outside *outside);

/* 'routes' is a response to GET /urls/NAME. 'url' is NULL for new proxies. */
void outside_add(struct outside *outside, const json_t *routes, const char *url);

/* All attempts share a few seconds. */
void outside_look(const struct outside *outside);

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
