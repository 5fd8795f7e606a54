/* SPDX-License-Identifier: Apache-2.0 */
/* Where the dashboard listens, and under which name browsers reach it. The check of Host defeats DNS
 * rebinding, and the check of Origin keeps other sites from sending requests. Nothing is opened here. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

struct dashboard_site {
    char *socket;     /* The path of a Unix socket behind the user's proxy. NULL: TCP on 127.0.0.1. */
    uint16_t port;    /* For TCP; 0: any free one. */
    char *origin;     /* With 'socket': "https://host[:port]", as browsers write it. */
    const char *host; /* The end of 'origin'. */
};

/* Parses --listen and --origin, which may be NULL. Fails with -EINVAL and a text. Call dashboard_site_done()
 * in any case. */
int dashboard_site_parse(const char *listen, const char *origin, struct dashboard_site *ret, struct err *err);
void dashboard_site_done(struct dashboard_site *site);

/* Whether the header Host (NULL: there is none) names this site. On loopback, every port is accepted, because
 * "ssh -L" may change it. */
bool dashboard_site_has_host(const struct dashboard_site *site, const char *host);

/* Whether the header Origin names the page that was loaded from 'host', which the site has. */
bool dashboard_site_has_origin(const struct dashboard_site *site, const char *host, const char *origin);
