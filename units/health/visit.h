/* SPDX-License-Identifier: Apache-2.0 */
/* A visit requests one published URL, and follows its redirects within the site, with their cookies. It says
 * which request goes to which port, and reads the responses. The caller connects, always to one address of
 * its own host. So a response can only choose among the ports of the visit's routes. Pure. */
#pragma once

#include "base/str.h"
#include "units/health/url_response.h"
#include "units/publish.h"

#define VISIT_HEAD_MAX      16384u /* Bytes of a response's head, with the interim responses before it. */
#define VISIT_TARGET_MAX    2048u  /* Bytes of a Location that is followed. */
#define VISIT_REDIRECTS_MAX 20u    /* As in browsers. */
#define VISIT_COOKIES_MAX   4096u  /* Bytes of all cookies. */
#define VISIT_BODY_WAIT_MS  200u /* A server would log a response that is not read to its end as an error. */

#define VISIT_USER "fleet-probe" /* The user agent, and the label for a "*". */

/* The port that serves a name and the paths below one. */
struct visit_route {
    bool is_https;
    char *name, *path;
    unsigned port;
};

/* The caller sets the first group of fields, and then calls visit_begin(). */
struct visit {
    struct visit_route *routes;
    size_t route_count, route_capacity;
    struct strlist foreign;    /* "NAME/PATH": these belong to other services, and end the visit. */
    const char *forwarded_for; /* Static. NULL: a proxy gets the requests, and adds its headers itself. */

    const struct visit_route *route; /* Of the next request. */
    char *target;                    /* Its path and query. */
    struct strlist cookies;
    unsigned redirects;
    unsigned status; /* Of the last response, or URL_STATUS_LOOP or URL_STATUS_CLOSED. */
};

enum visit_step {
    VISIT_READS,   /* The head of the response is incomplete. */
    VISIT_FOLLOWS, /* Send the next request, on a new connection. */
    VISIT_ENDS,
};

/* A "*" in the name becomes VISIT_USER. */
void visit_add_route(struct visit *visit, bool is_https, const char *name, const char *path, unsigned port);
/* Adds the unit's URLs with their announced ports. The routes have the order
 * of the URLs, without those of PublishRedirect=, which come last. */
void visit_add_unit(struct visit *visit, const struct requirements *requirements);
/* How many URLs the unit has without TCP ports, and without those of PublishRedirect=. */
size_t visit_url_count(const struct publish_rules *rules);
/* The index of the unit's URL with this name and path, if possible with its scheme; -1: there is none. */
int visit_find_url(const struct publish_rules *rules, const struct published_url *url);
char *visit_place(const char *name, const char *path); /* An item of 'foreign'. The caller owns it. */

/* Begins at the path of this route. No route may be added afterwards. */
void visit_begin(struct visit *visit, size_t route);
char *visit_request(const struct visit *visit); /* The caller owns the text. */
/* 'text' is all that has arrived of the response, at most VISIT_HEAD_MAX bytes. */
enum visit_step visit_read(struct visit *visit, const char *text);
void visit_done(struct visit *visit);
