/* SPDX-License-Identifier: Apache-2.0 */
/* The option Publish= of [X-Fleet]: the URLs under which the entry hosts serve a unit's service. Plain data:
 * raftstore/registry/route_table.h makes the route table of it.
 *
 * Proxies rely on the characters: a name has only "a-z0-9.-", after an optional "*.", and a path has only
 * "A-Za-z0-9/._~-". */
#pragma once

#include "units/service.h"

#define PUBLISHED_URLS_MAX 64  /* Of a unit. */
#define PUBLISHED_NAME_MAX 180 /* Bytes. The name is a part of the name of its certificate's credential. */
#define PUBLISHED_PATH_MAX 180 /* Bytes. */

struct published_url {
    bool is_https;
    char *name;      /* In lower case. */
    char *path;      /* "/", or a path without a "/" at its end. */
    char *port_name; /* "": none is given. */
};

struct publish_rules {
    struct published_url *urls;
    size_t count, capacity;
};

/* The parser for the table in options.h. */
const char *publish_parse(struct requirements *r, const char *value);
void publish_done(struct publish_rules *rules);

/* "https://shop.example.com". The caller owns it. */
char *published_url_text(const struct published_url *url);

/* The announced TCP port with the URL's port name. Without a name it is "http", or else the first. 0: none.
 */
unsigned published_url_port(const struct published_url *url, const struct service_rules *service);

/* Refuses a URL without a port, with -EINVAL. */
int publish_check(const struct requirements *r, struct err *err);
