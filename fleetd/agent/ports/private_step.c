/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/ports/private_step.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/ports/listener.h"
#include "fleetd/agent/ports/port_map.h"
#include "fleetd/agent/ports/port_probe.h"
#include "fleetd/agent/ports/private_ports.h"
#include "fleetd/agent/ports/restricted.h"
#include "protocol/private_ports.h"
#include "units/privacy.h"

#define POLL_MS 10u

void private_step_use(struct preparation *p, const char *token)
{
    _cleanup_(freep) char *word = xasprintf(PRIVATE_STEP ":%s", token);

    if (!strlist_has(&p->tokens, word))
        strlist_add(&p->tokens, word);
    private_ports_add(p->agent, token);
}

static char *port_token(const char *kind, const struct announced_port *port, unsigned number)
{
    return xasprintf("%s%s/%u", kind, port->udp ? "udp" : "tcp", number);
}

static void use_port(struct preparation *p, const char *kind, const struct announced_port *port,
                     unsigned number)
{
    _cleanup_(freep) char *token = port_token(kind, port, number);

    private_step_use(p, token);
}

/* Whether a socket on the port is the unit's own. If it is that of sshd, for example, the container fails to
 * start, and the rules must not lock the administrator out. */
static bool owns_socket(const struct preparation *p, const struct announced_port *port)
{
    const struct local_unit *unit = p->unit;
    _cleanup_(freep) char *token = port_token(PORTS_SOCKET, port, port->port);
    const struct unit_file *file = revision_file(unit->written);
    _cleanup_(requirements_freep) struct requirements *present = NULL;

    if (p->requirements->service.dynamic || port_is_free(port->port))
        return true;
    if (file == NULL)
        return false;
    present = requirements_new(file, unit->name);
    return service_announces(&present->service, port) &&
           (unit->state.active == ACTIVE_STATE_ACTIVE ||
            name_set_has(&p->agent->private_ports.entries, token));
}

/* The same for a unit in the host's network, which may have listened before it has announced the port. */
static bool owns_plain_socket(const struct preparation *p, const struct announced_port *port)
{
    _cleanup_(freep) char *token = port_token(PRIVATE_PLAIN, port, port->port),
                          *always = port_token(PRIVATE_ALWAYS, port, port->port);
    enum listener listener;

    if (p->requirements->service.dynamic || port->udp ||
        name_set_has(&p->agent->private_ports.entries, token) ||
        name_set_has(&p->agent->private_ports.entries, always))
        return true;
    listener = port_listener(port->port, p->name);
    return listener == LISTENER_NONE ||
           (listener == LISTENER_OWN && p->unit->written != NULL && !agent_unit_is_down(p->unit));
}

/* Returns a port of PrivatePorts=yes that cannot be closed, because another program has it; or 0. */
static unsigned find_foreign_port(const struct preparation *p)
{
    const struct service_rules *rules = &p->requirements->service;

    for (size_t i = 0; i < rules->port_count && p->unit != NULL && !p->is_carried_out; i++)
        if (privacy_of_port(p->requirements, &rules->ports[i]) == PORT_CLOSES_ALWAYS &&
            !owns_plain_socket(p, &rules->ports[i]))
            return rules->ports[i].port;
    return 0;
}

/* Returns whether the revision has a port that must be closed now. */
static bool use_ports(struct preparation *p, const struct agent_ports *map)
{
    const struct service_rules *rules = &p->requirements->service;
    bool has_any = false;

    for (size_t i = 0; i < rules->port_count; i++) {
        const struct announced_port *port = &rules->ports[i];
        const unsigned on_host = rules->dynamic ? port_map_find(map, port->port) : port->port;
        const enum port_closing closing = privacy_of_port(p->requirements, port);

        if (closing == PORT_STAYS_OPEN || (closing == PORT_CLOSES_PLAIN && !p->assignment->closes_ports))
            continue;
        has_any |= closing == PORT_CLOSES_ALWAYS || p->agent->private_ports.enabled;
        if (p->unit == NULL) {
            private_step_use(p, PRIVATE_AHEAD);
        } else if (closing == PORT_CLOSES_ALWAYS) {
            use_port(p, PRIVATE_ALWAYS, port, on_host);
        } else if (closing == PORT_CLOSES_PLAIN) {
            use_port(p, owns_plain_socket(p, port) ? PRIVATE_PLAIN : PRIVATE_FOREIGN, port, on_host);
        } else {
            use_port(p, PORTS_HOST, port, on_host);
            use_port(p, PORTS_CONTAINER, port, port->port);
            if (owns_socket(p, port))
                use_port(p, PORTS_SOCKET, port, on_host);
        }
    }
    return has_any;
}

/* The ports for AllPorts=yes are closed with any setting: the user has not named them. */
static bool use_unannounced_ports(struct preparation *p, const struct agent_ports *map)
{
    if (!p->requirements->service.all_ports)
        return false;
    if (p->unit == NULL) {
        private_step_use(p, PRIVATE_AHEAD);
        return true;
    }
    for (size_t i = 0; i < map->count; i++) {
        const struct agent_port *port = &map->items[i];

        if (port->announced == PORT_KEY_GATE) {
            _cleanup_(freep) char *gate = xasprintf(PORTS_GATE "%u", port->port);

            use_port(p, PRIVATE_ALWAYS, &(struct announced_port){.udp = false}, port->port);
            private_step_use(p, gate);
        } else if (service_exposed_port(port->announced) != 0) {
            use_port(p, PRIVATE_ALWAYS, &(struct announced_port){.udp = true}, port->port);
        }
    }
    return true;
}

static bool is_restricted(const struct preparation *p)
{
    return p->requirements->quadlet != NULL && p->requirements->service.is_restricted;
}

enum prepare_result private_step_close(struct preparation *p, const struct agent_ports *map)
{
    const struct private_ports *ports = &p->agent->private_ports;
    const unsigned foreign = find_foreign_port(p);
    const bool closes = foreign == 0 && use_ports(p, map), restricts = is_restricted(p),
               has_gate = use_unannounced_ports(p, map);
    const char *error;
    int r;

    if (foreign != 0)
        return prepare_fail(
            p,
            "cannot close port %u for PrivatePorts=yes, because another program listens there: "
            "stop that program, or choose another port or machine",
            foreign);
    if ((!closes && !restricts && !has_gate) || p->is_carried_out)
        return PREPARE_DONE;
    r = private_ports_check(p->agent, &error);
    if (r < 0)
        return prepare_fail(p, "cannot %s: %s",
                            restricts ? "load the rules for RestrictServices="
                            : has_gate
                                ? "load the rules for AllPorts="
                                : "close its announced ports to hosts outside the cluster (private_ports)",
                            error);
    /* Without the cluster's addresses, the rules would take other machines for the outside. */
    if (r > 0 && (!restricts || name_set_count(&ports->machines) > 0))
        return PREPARE_DONE;
    prepare_wake_in(p, POLL_MS);
    return prepare_wait(p, "%s", restricts ? "limiting what it can reach" : "closing its announced ports");
}

static bool applies(const struct preparation *p)
{
    return (p->requirements->quadlet != NULL && service_is_offered(&p->requirements->service)) ||
           is_restricted(p) || p->assignment->closes_ports || p->requirements->service.privacy == PRIVACY_YES;
}

static enum prepare_result prepare(struct preparation *p, void **state)
{
    const struct agent_ports map = port_map_of_tokens(&p->tokens, PORTS_STEP);
    _cleanup_(strlist_done) struct strlist entries = {0};

    prepare_use(p, PRIVATE_CHECKED);
    if (p->assignment->closes_ports)
        prepare_use(p, PRIVATE_CHECKED_ALL);
    if (is_restricted(p))
        restricted_list_entries(p, &entries);
    for (size_t i = 0; i < entries.count; i++)
        private_step_use(p, entries.items[i]);
    return private_step_close(p, &map);
}

const struct prepare_step prepare_private_step = {
    .name = PRIVATE_STEP, .applies = applies, .prepare = prepare, .collect = private_ports_collect};
