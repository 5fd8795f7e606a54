/* SPDX-License-Identifier: Apache-2.0 */
/* The option Publish= of [X-Fleet] and its rules: the URLs under which the entry hosts serve a unit's
 * service, and to whom. A URL may also be a TCP port. Plain data: raftstore/registry/route_table.h makes the
 * route table of it.
 *
 * Proxies rely on the characters: a name has only "a-z0-9.-", after an optional "*.", and a path has only
 * "A-Za-z0-9/._~-". */
#pragma once

#include "units/file.h"
#include "units/notation.h"
#include "units/service.h"

#define PUBLISHED_URLS_MAX 64  /* Of a unit. */
#define PUBLISHED_NAME_MAX 180 /* Bytes. The name is a part of the name of its certificate's credential. */
#define PUBLISHED_PATH_MAX 180 /* Bytes. */

#define PUBLISHED_GUARDS_MAX   64  /* Lines PublishAllow= and PublishPassword= of a unit. */
#define PUBLISHED_NETWORKS_MAX 256 /* Of one line. */

#define PUBLISH_PASSWORD_PREFIX "publish.password." /* Of the credentials of PublishPassword=. */

#define PUBLISH_TCP_PREFIX "tcp://"
/* Before "PORT:UNIT", in a query for a host's credentials: whether another program than UNIT listens there.
 */
#define PORT_QUERY_PREFIX "port:"

/* What a proxy must know beyond plain routes. */
enum proxy_rule {
    PROXY_RULE_ALLOW,
    PROXY_RULE_PASSWORD,
    PROXY_RULE_REDIRECT,
    PROXY_RULE_TCP,
    PROXY_RULE_CLOSED, /* The routes of an application that is updated in one stop. No option asks for it. */
    PROXY_RULE_COUNT,
};

struct published_url {
    bool is_https;
    unsigned entry_port; /* Of tcp://NAME:PORT, whose path is "/". 0: the URL has HTTP. */
    char *name;          /* In lower case. */
    char *path;          /* "/", or a path without a "/" at its end. */
    char *port_name;     /* "": none is given. */
    char *redirect;      /* Of PublishRedirect=: "SCHEME://NAME", where visitors are sent. Otherwise NULL. */
};

/* PublishAllow= or PublishPassword=. */
struct publish_guard {
    enum proxy_rule kind;
    char *path;  /* As in a URL. */
    char *value; /* Networks with commas between them, or the rest of a credential's name. */
};

struct publish_rules {
    struct published_url *urls; /* First those with HTTP, then the TCP ports, then the redirects. */
    size_t count, capacity;
    struct publish_guard *guards; /* One of PublishAllow= for each path at most. */
    size_t guard_count, guard_capacity;
    struct strlist redirects;   /* The lines, as "NAME" or "NAME TARGET". */
    const char *redirect_fault; /* Why one of them is not among 'urls'. Static; NULL: all are. */
    unsigned served;            /* ProxyRules=: a bit for each enum proxy_rule. */
    bool serves_sites;          /* ServesSites=yes */
};

/* The parsers for the table in options.h. */
const char *publish_parse(struct requirements *r, const char *value);
const char *publish_parse_allow(struct requirements *r, const char *value);
const char *publish_parse_password(struct requirements *r, const char *value);
const char *publish_parse_redirect(struct requirements *r, const char *value);
const char *publish_parse_proxy_rules(struct requirements *r, const char *value);
const char *publish_parse_serves_sites(struct requirements *r, const char *value);
/* Makes URLs of the redirects, after all options are read. */
void publish_add_redirects(struct publish_rules *rules);
void publish_done(struct publish_rules *rules);

const char *proxy_rule_word(enum proxy_rule rule);   /* "allow", as in ProxyRules= and the route table. */
const char *proxy_rule_option(enum proxy_rule rule); /* "PublishAllow"; not for PROXY_RULE_TCP. */
/* A bit for each enum proxy_rule that the unit has. */
unsigned publish_rules_used(const struct publish_rules *rules);

/* Adds the units of one proxy: those that the loader of the route table reloads, and the loader. */
void publish_add_proxy_parts(const char *loader, const struct unit_file *file, struct strlist *parts);

/* Refuses a redirect without a target, and a rule for a path that the unit does not serve, with -EINVAL. */
int publish_check_rules(const struct publish_rules *rules, const struct notation *notation, struct err *err);

/* "https://shop.example.com". The caller owns it. */
char *published_url_text(const struct published_url *url);
const char *published_url_scheme(const struct published_url *url);
/* The name by which a proxy chooses the route. A TCP connection carries none, so that is ":PORT". The caller
 * owns it. */
char *published_url_key(const struct published_url *url);
/* The key and the path, which belong to one service: "shop.example.com/api". The caller owns it. */
char *published_url_place(const struct published_url *url);
bool published_urls_have_same_place(const struct published_url *a, const struct published_url *b);

/* The number of URLs before the redirects. */
size_t publish_own_count(const struct publish_rules *rules);
/* The URL with this port of the entry hosts, which is not 0; NULL: there is none. */
const struct published_url *publish_find_entry_port(const struct publish_rules *rules, unsigned port);

/* The announced TCP port with the URL's port name. Without a name it is "http", or else the first. A TCP URL
 * may have the port's number instead; its default is the entry port's number, or else the only port. 0: none.
 */
unsigned published_url_port(const struct published_url *url, const struct service_rules *service);

/* Refuses a URL without a port, with -EINVAL. */
int publish_check(const struct requirements *r, struct err *err);

/* Whether 'path' is 'parent', or lies below it. */
bool published_path_is_within(const char *path, const char *parent);
/* Whether a rule of this kind holds for the whole path. */
bool publish_guards_path(const struct publish_rules *rules, enum proxy_rule kind, const char *path);
/* What a new revision does to the protections: "removes the PublishPassword= of the path /". NULL: it keeps
 * them, or publishes nothing. The caller owns the text. */
char *publish_name_lost_guards(const struct publish_rules *before, const struct publish_rules *after,
                               bool with_changed);

/* What the member "certificate" of a PublishedURL (docs/api) means to people; NULL: nothing is wrong. */
const char *publish_certificate_fault(const char *state);
