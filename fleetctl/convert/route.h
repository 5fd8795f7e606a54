/* SPDX-License-Identifier: Apache-2.0 */
/* One way into a service, whichever proxy's syntax it comes from. A service with any route that has no
 * equivalent gets none: another of its routes could lead to the pages that this one protects. */
#pragma once

#include "fleetctl/convert/draft.h"

#define ROUTE_GUARDS_MAX 2u /* One of each kind. */
#define PRIVATE_RANGES   "10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 127.0.0.0/8 fc00::/7 ::1"

struct route {
    struct position at;
    bool is_https;
    bool is_tcp;    /* Then 'host' is NAME:PORT. */
    bool is_option; /* It is from --publish. */
    const char *host, *path;
    const char *port;                     /* NULL: the service's only one. */
    const char *redirect;                 /* The name to which it sends visitors; NULL: it serves them. */
    const char *guards[ROUTE_GUARDS_MAX]; /* "PublishAllow=192.0.2.0/24", "PublishPassword=NAME" */
    size_t guard_count;
};

void route_add(struct draft *d, const struct route *route);

/* Keeps the service offline, and says why. */
void route_refuse(struct draft *d, struct position at, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Each protects the route. The items are between commas or blanks; 'users' are NAME:HASH. */
void route_allow(struct draft *d, struct route *route, const char *ranges);
void route_ask_password(struct draft *d, struct route *route, const char *users);
