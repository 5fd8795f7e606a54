/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/service.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/parse.h"
#include "units/name.h"
#include "units/notation.h"
#include "units/requirements.h"
#include "units/text.h"

#define PORT_MAX 65535

static char *lower(const char *text, size_t size)
{
    char *copy = xstrndup(text, size);

    for (char *c = copy; *c != '\0'; c++)
        *c = (char)tolower((unsigned char)*c);
    return copy;
}

/* Whether the text can be a service's name: letters, digits, "-" and "_", and no "-" or "_" at an end. */
static bool service_name_is_valid(const char *name)
{
    const size_t size = strlen(name);

    if (size == 0 || size > SERVICE_NAME_MAX || strchr("-_", name[0]) != NULL ||
        strchr("-_", name[size - 1]) != NULL)
        return false;
    for (const char *c = name; *c != '\0'; c++)
        if (!isalnum((unsigned char)*c) && *c != '-' && *c != '_')
            return false;
    return true;
}

/* NAME.machine is the name of a machine. */
static bool is_free(const char *name)
{
    return service_name_is_valid(name) && !streq(name, "machine");
}

/* ---- Announce= ---- */

/* RFC 6335, section 5.1, without its rule for two hyphens in a row. */
static bool is_port_name(const char *text, size_t size)
{
    bool letter = false;

    if (size == 0 || size > PORT_NAME_MAX || text[0] == '-' || text[size - 1] == '-')
        return false;
    for (size_t i = 0; i < size; i++) {
        if (!isalnum((unsigned char)text[i]) && text[i] != '-')
            return false;
        letter = letter || isalpha((unsigned char)text[i]);
    }
    return letter;
}

/* Reads [NAME:]PORT[/udp]. Returns what is wrong with it, or NULL. */
static const char *read_port(const char *text, struct announced_port *ret)
{
    const char *colon = strchr(text, ':'), *slash = strchr(text, '/'),
               *number = colon != NULL ? colon + 1 : text;
    const size_t name_size = colon != NULL ? (size_t)(colon - text) : 0;

    if (colon != NULL && !is_port_name(text, name_size))
        return "a port name has 1 to 15 letters, digits and \"-\", with at least one letter";
    if (slash != NULL && !streq(slash, "/udp") && !streq(slash, "/tcp"))
        return "expected /tcp or /udp after the port";
    if (!text_number(number, slash != NULL ? slash : number + strlen(number), PORT_MAX, &ret->port) ||
        ret->port == 0)
        return "expected a port up to 65535, as in `Announce=8080`, `Announce=http:8080` or "
               "`Announce=dns:53/udp`";
    ret->udp = slash != NULL && streq(slash, "/udp");
    ret->name = lower(text, name_size);
    return NULL;
}

static const char *find_double(const struct service_rules *service, const struct announced_port *port)
{
    for (size_t i = 0; i < service->port_count; i++) {
        const struct announced_port *other = &service->ports[i];

        if (other->udp != port->udp)
            continue;
        if (other->port == port->port)
            return "the port is announced twice";
        if (streq(other->name, port->name))
            return port->name[0] == '\0' ? "a second port needs a name, as in `Announce=admin:8081`"
                                         : "the name is announced twice";
    }
    return NULL;
}

const char *service_parse_announce(struct requirements *r, const char *value)
{
    struct service_rules *service = &r->service;
    struct announced_port port = {0};
    const char *colon = strchr(value, ':'), *why;

    if (colon != NULL && strchr(colon + 1, ':') != NULL) {
        port.service = lower(value, (size_t)(colon - value));
        value = colon + 1;
    }
    why = read_port(value, &port);
    if (why == NULL && port.service != NULL && !is_free(port.service))
        why = "expected a service before the port's name, as in `Announce=shop-cache:redis:6379`";
    if (why == NULL)
        why = find_double(service, &port);
    if (why == NULL && service->port_count >= ANNOUNCED_PORTS_MAX)
        why = "a unit announces at most 32 ports";
    if (why != NULL) {
        free(port.name);
        free(port.service);
        return why;
    }
    GROW(service->ports, service->port_capacity, service->port_count + 1);
    service->ports[service->port_count++] = port;
    return NULL;
}

const char *service_parse_all_ports(struct requirements *r, const char *value)
{
    r->service.all_ports = xfleet_is_true(value);
    r->service.announces = r->service.announces || r->service.all_ports;
    return r->service.all_ports || xfleet_is_false(value) ? NULL : "expected yes or no";
}

bool service_names_port(const struct service_rules *rules, unsigned port, bool udp)
{
    for (size_t i = 0; i < rules->port_count; i++)
        if (rules->ports[i].port == port && rules->ports[i].udp == udp)
            return true;
    return false;
}

const char *service_parse_optional(struct requirements *r, const char *value)
{
    struct service_rules *service = &r->service;
    struct announced_port port = {0};

    if (service->optional_count >= ANNOUNCED_PORTS_MAX)
        return "a unit announces at most 32 ports";
    if (strchr(value, ':') != NULL || read_port(value, &port) != NULL)
        return "expected ports of `Announce=` without their names, as in `OptionalPorts=8443 53/udp`";
    free(TAKE_PTR(port.name));
    GROW(service->optional, service->optional_capacity, service->optional_count + 1);
    service->optional[service->optional_count++] = port;
    return NULL;
}

const char *service_parse_viewer_port(struct requirements *r, const char *value)
{
    r->service.viewer_port = 0;
    return value[0] == '\0' || parse_unsigned(value, 1, UINT16_MAX, &r->service.viewer_port) == 0
               ? NULL
               : "expected the number of one TCP port of `Announce=`";
}

const char *service_parse_alias(struct requirements *r, const char *value)
{
    _cleanup_(freep) char *name = lower(value, strlen(value));

    if (!is_free(name))
        return "expected the name of a service: up to 63 letters, digits, \"-\" and \"_\"";
    if (r->service.names.count >= NEEDED_SERVICES_MAX)
        return "a unit has at most " TEXT_OF_VALUE(NEEDED_SERVICES_MAX) " such names";
    if (!strlist_has(&r->service.names, name))
        strlist_add(&r->service.names, name);
    return NULL;
}

/* ---- DynamicPort= and FleetVariables= ---- */

const char *service_parse_variables(struct requirements *r, const char *value)
{
    r->service.hides_variables = xfleet_is_false(value);
    return r->service.hides_variables || xfleet_is_true(value) ? NULL : "expected yes or no";
}

const char *service_parse_prefer_local(struct requirements *r, const char *value)
{
    r->service.prefers_local = xfleet_is_true(value);
    return r->service.prefers_local || xfleet_is_false(value) ? NULL : "expected yes or no";
}

const char *service_parse_restrict(struct requirements *r, const char *value)
{
    r->service.is_restricted = xfleet_is_true(value);
    return r->service.is_restricted || xfleet_is_false(value) ? NULL : "expected yes or no";
}

const char *service_parse_privacy(struct requirements *r, const char *value)
{
    r->service.privacy = value[0] == '\0'        ? PRIVACY_DEFAULT
                         : xfleet_is_true(value) ? PRIVACY_YES
                                                 : PRIVACY_NO;
    return xfleet_is_true(value) || xfleet_is_false(value) ? NULL : "expected yes or no";
}

const char *service_parse_dynamic(struct requirements *r, const char *value)
{
    r->service.dynamic = xfleet_is_true(value);
    r->prepare.needed = r->prepare.needed || r->service.dynamic;
    return r->service.dynamic || xfleet_is_false(value) ? NULL : "expected yes or no";
}

char *service_port_variable(const struct announced_port *port)
{
    char *name = xasprintf("PORT%s%s", port->name[0] != '\0' ? "_" : "", port->name);

    for (char *c = name; *c != '\0'; c++)
        *c = (char)(*c == '-' ? '_' : toupper((unsigned char)*c));
    return name;
}

bool service_variables_differ(const struct service_rules *a, const struct service_rules *b)
{
    if (!a->dynamic || !b->dynamic || a->port_count != b->port_count)
        return a->dynamic || b->dynamic;
    for (size_t i = 0; i < a->port_count; i++)
        if (a->ports[i].port != b->ports[i].port || !streq(a->ports[i].name, b->ports[i].name))
            return true;
    return false;
}

static int check_dynamic(const struct service_rules *service, const char *unit,
                         const struct notation *notation, struct err *err)
{
    if (!str_has_suffix(unit, ".service"))
        return err_set(err, -EINVAL, "DynamicPort=yes is only for services: %s cannot read $PORT", unit);
    if (!service->announces || (service->all_ports && service->port_count == 0 && !service->has_open_ports))
        return notation_refuse(
            notation, err, "`DynamicPort=yes` needs the port that clients use, as in `Announce=http:8080`");
    for (size_t i = 0; i < service->port_count; i++)
        for (size_t j = 0; j < i; j++)
            if (service->ports[i].name[0] != '\0' && streq(service->ports[i].name, service->ports[j].name) &&
                service->ports[i].port != service->ports[j].port)
                return notation_refuse(
                    notation, err,
                    "`DynamicPort=yes`: the ports %u and %u are both named %s, and would share a "
                    "variable; rename one",
                    service->ports[j].port, service->ports[i].port, service->ports[i].name);
    return 0;
}

/* ---- Needs= ---- */

bool service_announces(const struct service_rules *rules, const struct announced_port *port)
{
    for (size_t i = 0; i < service_taken_count(rules); i++)
        if (service_taken(rules, i)->port == port->port && service_taken(rules, i)->udp == port->udp)
            return true;
    return false;
}

bool service_shares_port(const struct service_rules *rules, const struct service_rules *other)
{
    for (size_t i = 0; i < service_taken_count(other); i++)
        if (service_announces(rules, service_taken(other, i)))
            return true;
    return false;
}

bool service_need_is_job(const char *word)
{
    return str_has_suffix(word, ".service");
}

#define NEED_EXPECTED "expected a service, as in `Needs=redis`, or a job, as in `Needs=migrate.service`"

static bool is_alias(const char *name)
{
    const size_t size = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-_.");

    return name[size] == '\0' && size <= SERVICE_NAME_MAX && isalnum((unsigned char)name[0]) &&
           !streq(name, "localhost");
}

void service_add_local_names(const struct service_rules *rules, const char *service, struct strlist *names)
{
    _cleanup_(freep) char *prefix = xasprintf("%s:", service);

    strlist_add(names, service);
    for (size_t i = 0; i < rules->aliases.count; i++)
        if (str_has_prefix(rules->aliases.items[i], prefix) &&
            !streq(rules->aliases.items[i] + strlen(prefix), service))
            strlist_add(names, rules->aliases.items[i] + strlen(prefix));
}

static bool has_alias(const struct service_rules *rules, const char *name)
{
    for (size_t i = 0; i < rules->aliases.count; i++)
        if (streq(strchr(rules->aliases.items[i], ':') + 1, name))
            return true;
    return false;
}

static const char *add_need(struct service_rules *rules, struct strlist *list, const char *name)
{
    if (strlist_has(list, name))
        return NULL;
    if (has_alias(rules, name))
        return "this name is the alias of another service";
    if (rules->known.count + rules->jobs.count >= NEEDED_SERVICES_MAX)
        return "a unit needs at most " TEXT_OF_VALUE(NEEDED_SERVICES_MAX) " services and jobs";
    strlist_add(list, name);
    return NULL;
}

static const char *add_alias(struct service_rules *rules, const char *service, const char *alias)
{
    _cleanup_(freep) char *pair = xasprintf("%s:%s", service, alias);

    if (!is_alias(alias))
        return "expected a host name other than localhost after the colon, as in `Needs=shop-db:db`";
    if (strlist_has(&rules->aliases, pair))
        return NULL;
    if (has_alias(rules, alias) || (strlist_has(&rules->known, alias) && !streq(alias, service)))
        return "the alias is a name of another needed service";
    if (rules->aliases.count >= NEEDED_SERVICES_MAX)
        return "a unit has at most " TEXT_OF_VALUE(NEEDED_SERVICES_MAX) " aliases";
    strlist_add(&rules->aliases, pair);
    return NULL;
}

/* JOB.service or [-]SERVICE[:ALIAS] */
const char *service_parse_need(struct requirements *r, const char *value)
{
    struct service_rules *rules = &r->service;
    const bool is_optional = value[0] == '-';
    _cleanup_(freep) char *word = lower(value, strlen(value));
    char *alias = word + is_optional;
    const char *name = strsep(&alias, ":"), *why;

    if (service_need_is_job(value))
        return unit_name_check(value, NULL) == 0 ? add_need(rules, &rules->jobs, value) : NEED_EXPECTED;
    why = service_name_is_valid(name) ? add_need(rules, &rules->known, name) : NEED_EXPECTED;
    if (why != NULL)
        return why;
    strlist_remove(&rules->hidden, name);
    if (!is_optional && !strlist_has(&rules->needs, name))
        strlist_add(&rules->needs, name);
    return alias != NULL ? add_alias(rules, name, alias) : NULL;
}

const char *service_parse_wait(struct requirements *r, const char *value)
{
    struct service_rules *rules = &r->service;
    _cleanup_(freep) char *name = lower(value, strlen(value));
    const bool is_known = strlist_has(&rules->known, name);
    const char *why = service_name_is_valid(name) ? add_need(rules, &rules->known, name)
                                                  : "expected a service, as in `WaitsFor=redis`";

    if (why != NULL)
        return why;
    if (!is_known)
        strlist_add(&rules->hidden, name);
    if (!strlist_has(&rules->needs, name))
        strlist_add(&rules->needs, name);
    return NULL;
}

char *service_spell_missing_need(const struct notation *notation, const char *need, const char *searched)
{
    if (service_need_is_job(need))
        return notation_format(
            notation, "`Needs=%s`: no %s has this name; the unit waits until such a job has succeeded", need,
            searched);
    return notation_format(notation,
                           "`Needs=%s`: no %s announces this service, so the unit waits for it; for a job, "
                           "write `Needs=%s.service`",
                           need, searched, need);
}

char *service_spell_not_a_job(const struct notation *notation, const char *unit)
{
    return notation_format(
        notation,
        "`Needs=%s`: that unit is not a job (`RunOnce=yes`); to wait for a service, write `Needs=%.*s`", unit,
        (int)strcspn(unit, "@."), unit);
}

/* ---- both ---- */

void service_done(struct service_rules *service)
{
    for (size_t i = 0; i < service->port_count; i++) {
        free(service->ports[i].name);
        free(service->ports[i].service);
    }
    free(service->ports);
    free(service->published);
    free(service->optional);
    strlist_done(&service->names);
    strlist_done(&service->needs);
    strlist_done(&service->known);
    strlist_done(&service->hidden);
    strlist_done(&service->aliases);
    strlist_done(&service->jobs);
    *service = (struct service_rules){0};
}

/* ---- the names of a unit ---- */

static const char *service_of_port(const struct announced_port *port)
{
    return port->service ?: port->name;
}

char *service_name_of(const char *unit)
{
    struct unit_name_parts parts;
    char *name;

    if (unit_name_split(unit, &parts) < 0)
        return NULL;
    name = lower(unit, parts.prefix_size);
    if (is_free(name))
        return name;
    free(name);
    return NULL;
}

void service_add_names(const struct service_rules *service, const char *unit, struct strlist *names)
{
    char *own = service_is_offered(service) ? service_name_of(unit) : NULL;

    if (own != NULL)
        strlist_take(names, own);
    for (size_t i = 0; i < service->port_count; i++)
        if (is_free(service_of_port(&service->ports[i])) &&
            !strlist_has(names, service_of_port(&service->ports[i])))
            strlist_add(names, service_of_port(&service->ports[i]));
    for (size_t i = 0; i < service->names.count && service_is_offered(service); i++)
        if (!strlist_has(names, service->names.items[i]))
            strlist_add(names, service->names.items[i]);
}

static bool is_name_of_unit(const char *name, const char *unit, const struct service_rules *rules)
{
    _cleanup_(freep) char *own = service_name_of(unit);

    return (own != NULL && streq(own, name)) || strlist_has(&rules->names, name);
}

bool service_has_all_ports(const char *name, const char *unit, const struct service_rules *rules)
{
    return rules->all_ports && is_name_of_unit(name, unit, rules);
}

bool service_has_port(const char *name, const char *unit, const struct service_rules *rules,
                      const struct announced_port *port)
{
    return streq(service_of_port(port), name) || is_name_of_unit(name, unit, rules);
}

bool service_is_named_after(const char *service, const char *unit)
{
    const size_t size = strlen(service);

    return strncasecmp(unit, service, size) == 0 && (unit[size] == '@' || unit + size == strrchr(unit, '.'));
}

int service_check_unit(const struct service_rules *service, const char *unit, const struct notation *notation,
                       struct err *err)
{
    _cleanup_(freep) char *name = service_name_of(unit);

    if (service->announces && name == NULL)
        return err_set(err, -EINVAL,
                       "Announce: %s cannot have a DNS name: a name has up to 63 letters, digits, \"-\" and "
                       "\"_\", and is not \"machine\"",
                       unit);
    if (strlist_has(&service->jobs, unit))
        return notation_refuse(notation, err, "`Needs=%s`: a unit cannot wait for itself", unit);
    if (name != NULL && service->announces && strlist_has(&service->needs, name))
        return notation_refuse(notation, err, "`Needs=%s`: the unit announces this service itself", name);
    for (size_t i = 0; i < service->names.count; i++)
        if (strlist_has(&service->needs, service->names.items[i]))
            return notation_refuse(notation, err, "`Needs=%s`: the unit announces this service itself",
                                   service->names.items[i]);
    for (size_t i = 0; i < service->port_count; i++)
        if (strlist_has(&service->needs, service_of_port(&service->ports[i])))
            return notation_refuse(
                notation, err, "`Needs=%s`: the unit announces this service itself, by the name of port %u",
                service_of_port(&service->ports[i]), service->ports[i].port);
    return service->dynamic ? check_dynamic(service, unit, notation, err) : 0;
}
