/* SPDX-License-Identifier: Apache-2.0 */
/* The names under which units are found, and the names that they need: the options Announce= and Needs= of
 * [X-Fleet] (fleet.unit(5)). Plain data: fleetd/scheduler/discovery/services.h decides.
 *
 * A unit with Announce= announces several services. One has the name of the unit without instance and type,
 * and all ports: web.service, web.socket and web@1.service are all found as "web". Each name of a port is a
 * service, too, with the ports of that name: with Announce=redis:6379, cache.service is also found as
 * "redis". */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"
#include "base/str.h"
#include "units/notation.h"
#include "units/xfleet.h"

#define ANNOUNCED_PORTS_MAX 32 /* Announce= */
#define NEEDED_SERVICES_MAX 64 /* Needs= */
#define SERVICE_NAME_MAX    63 /* Bytes: a label of a DNS name. */
#define DYNAMIC_PORT_MIN    1024
#define PORT_NAME_MAX       15 /* RFC 6335, section 5.1. */
#define EXPOSED_PORTS_MAX   8  /* The UDP ports of an image that AllPorts=yes serves. */

/* A copy's ports on its host are found by a key: the number of an announced port, or one of these. */
#define PORT_KEY_GATE    0u       /* The TCP port that leads to all others (docs/design/discovery.md). */
#define PORT_KEY_EXPOSED 0x10000u /* Plus the number of a UDP port that only the image's EXPOSE names. */
#define PORT_KEYS_MAX    (ANNOUNCED_PORTS_MAX + 1 + EXPOSED_PORTS_MAX)

struct announced_port {
    char *name;    /* "": it has none. */
    char *service; /* The service that it forms with ports of other units; NULL: that of its name. */
    unsigned port;
    bool udp;
    bool is_private; /* Of a container or pod: fleet publishes it on the host, and no PublishPort= does. */
};

enum port_privacy { PRIVACY_DEFAULT, PRIVACY_NO, PRIVACY_YES }; /* PrivatePorts= */

struct service_rules {
    bool announces; /* There is AllPorts=yes or an Announce=, though perhaps not a valid one. */
    bool all_ports; /* AllPorts=yes */
    bool dynamic;   /* DynamicPort=yes: each copy serves the announced ports on free ports of its host. */
    bool has_open_ports; /* A word of Announce= depends on an instance that is not known yet. */
    struct announced_port *ports;
    size_t port_count, port_capacity;
    struct announced_port *published; /* The further ports that a container takes on its host. No names. */
    size_t published_count, published_capacity;
    struct announced_port *optional; /* OptionalPorts=. No names. */
    size_t optional_count, optional_capacity;
    enum port_privacy privacy;
    unsigned viewer_port;   /* ViewerPort=; 0: none. */
    bool is_restricted;     /* RestrictServices=yes */
    bool hides_variables;   /* FleetVariables=no */
    bool prefers_local;     /* PreferLocalInstance=yes */
    struct strlist names;   /* ServiceAlias=: further services with all its ports. */
    struct strlist needs;   /* The services in Needs= and WaitsFor= for which the unit waits. */
    struct strlist known;   /* All services in these options, also those with a "-". */
    struct strlist hidden;  /* Those that only WaitsFor= names. The unit gets no way to them. */
    struct strlist aliases; /* "SERVICE:ALIAS" */
    struct strlist jobs;    /* The jobs in Needs=: unit names. */
};

/* Parsers for the table in options.h. */
const char *service_parse_announce(struct requirements *r, const char *value);
const char *service_parse_optional(struct requirements *r, const char *value);
const char *service_parse_need(struct requirements *r, const char *value);
const char *service_parse_wait(struct requirements *r, const char *value);
const char *service_parse_all_ports(struct requirements *r, const char *value);
const char *service_parse_dynamic(struct requirements *r, const char *value);
const char *service_parse_alias(struct requirements *r, const char *value);
const char *service_parse_variables(struct requirements *r, const char *value);
const char *service_parse_prefer_local(struct requirements *r, const char *value);
const char *service_parse_restrict(struct requirements *r, const char *value);
const char *service_parse_privacy(struct requirements *r, const char *value);
const char *service_parse_viewer_port(struct requirements *r, const char *value);

/* Whether the unit is an instance of some service. */
static inline bool service_is_offered(const struct service_rules *rules)
{
    return rules->port_count > 0 || rules->all_ports;
}

/* The number of the UDP port for a key with PORT_KEY_EXPOSED; 0: it is another key. */
static inline unsigned service_exposed_port(unsigned key)
{
    return key > PORT_KEY_EXPOSED && key < 2 * PORT_KEY_EXPOSED ? key - PORT_KEY_EXPOSED : 0;
}

/* Whether Announce= has this number and protocol. */
bool service_names_port(const struct service_rules *rules, unsigned port, bool udp);

/* The ports that a copy takes on its host: the published ones, and the announced ones unless they are
 * dynamic. */
static inline size_t service_taken_count(const struct service_rules *rules)
{
    return rules->published_count + (rules->dynamic ? 0 : rules->port_count);
}

static inline const struct announced_port *service_taken(const struct service_rules *rules, size_t index)
{
    return index < rules->published_count ? &rules->published[index]
                                          : &rules->ports[index - rules->published_count];
}

/* The variable with the host's port: "PORT_NAME", or "PORT" for a port without a name. The caller owns it. */
char *service_port_variable(const struct announced_port *port);

/* Whether a process gets other $PORT variables by one of the rules than by the other. */
bool service_variables_differ(const struct service_rules *a, const struct service_rules *b);

/* Whether the rules take this number and protocol, or one of the other rules' ports, under any name. */
bool service_announces(const struct service_rules *rules, const struct announced_port *port);
bool service_shares_port(const struct service_rules *rules, const struct service_rules *other);

/* Whether a word of Needs= names a job instead of a service. */
bool service_need_is_job(const char *word);

/* Appends the names by which a unit knows a service of its Needs=: the service's own, then its aliases. */
void service_add_local_names(const struct service_rules *rules, const char *service, struct strlist *names);

/* A warning that no 'searched' ("unit file") provides the service or job. The caller owns it. */
char *service_spell_missing_need(const struct notation *notation, const char *need, const char *searched);
/* The error for a Needs= with the name of a unit that is no job. The caller owns it. */
char *service_spell_not_a_job(const struct notation *notation, const char *unit);

void service_done(struct service_rules *service);

/* The unit's own name as a service, in lower case. NULL: it has none, because a DNS name could not have it.
 * The caller owns it. */
char *service_name_of(const char *unit);

/* Whether service_name_of() the unit is this valid name. */
bool service_is_named_after(const char *service, const char *unit);

/* service_name_of(), but -EINVAL with a text if there is none. 'service': read for this unit. */
int service_check_unit(const struct service_rules *service, const char *unit, const struct notation *notation,
                       struct err *err);

/* Adds the names of all services that the unit announces, each once, and its own name first. */
void service_add_names(const struct service_rules *service, const char *unit, struct strlist *names);

/* Whether the service of this name has the ports of the unit that Announce= does not name. */
bool service_has_all_ports(const char *name, const char *unit, const struct service_rules *rules);

/* Whether the port of the unit belongs to the service of this name, which the unit announces. */
bool service_has_port(const char *name, const char *unit, const struct service_rules *rules,
                      const struct announced_port *port);
