/* SPDX-License-Identifier: Apache-2.0 */
/* Parses --endpoint, the address of fleetd (tests/COMPATIBILITY.md §1.3): a Unix socket, or HTTP with or
 * without TLS, below a base path. Nothing is opened or resolved here. */
#pragma once

#include <stdbool.h>

#include "base/err.h"

#define UNITS_SOCKET "/run/fleet/units.sock" /* For MaySetCredential=. Nobody has a role there. */

struct endpoint {
    char *socket;    /* The path of the Unix socket; NULL: TCP. */
    char *base;      /* "http://host:port/base/", to which a request's path is appended. */
    char *host_port; /* "host:port" or "[address]:port", for ssh -W; NULL for a Unix socket. */
    char *where;     /* For messages. */
    bool tls;
};

/* 'text' is unix:///path, file:///path, http://host[:port][/base] or https://...
 * Fails with -EINVAL and the first fleet's texts. Call endpoint_done() in
 * any case. */
int endpoint_parse(const char *text, struct endpoint *ret, struct err *err);
void endpoint_done(struct endpoint *e);

bool endpoint_is_plain(const struct endpoint *e); /* TCP without TLS. */
