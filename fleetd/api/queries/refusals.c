/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/queries/refusals.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/parse.h"
#include "protocol/private_ports.h"
#include "raftstore/registry/addresses.h"
#include "raftstore/registry/index.h"

#define REFUSED "RestrictServices= has refused a connection to "

struct target {
    const char *address;
    unsigned port;
    bool is_udp;
};

/* Splits 'word', which the target then borrows. */
static bool read_target(char *word, struct target *ret)
{
    ret->address = strsep(&word, "/");
    ret->is_udp = streq(strsep(&word, "/") ?: "", "udp");
    return word != NULL && parse_unsigned(word, 1, UINT16_MAX, &ret->port) >= 0;
}

static const struct registry_machine *find_machine(const struct registry *registry, const char *address)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);

    for (size_t i = 0; i < count; i++) {
        _cleanup_(strlist_done) struct strlist others = {0};

        strlist_add_split(&others, machines[i]->other_ips, ' ');
        if (streq(machines[i]->public_ip, address) || strlist_has(&others, address))
            return machines[i];
    }
    return NULL;
}

static bool listens(const struct registry_unit *unit, const struct scheduler_report *report,
                    const struct target *target)
{
    const struct service_rules *rules = &unit->requirements->service;

    for (size_t i = 0; i < rules->port_count && report != NULL; i++) {
        const struct announced_port *port = &rules->ports[i];

        if (port->udp == target->is_udp &&
            target->port ==
                (rules->dynamic ? reported_port(&report->details->ports, port->port) : port->port))
            return true;
    }
    return false;
}

/* The service that has the target's port on the machine; NULL: none. The caller owns the name. */
static char *find_service(const struct scheduler *scheduler, const struct registry *registry,
                          const char *machine_id, const struct target *target)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_ON_MACHINE, machine_id)
        if (listens(unit, scheduler_report(scheduler, machine_id, unit->name), target))
            return service_name_of(unit->name);
    REGISTRY_FOREACH (unit, registry, INDEX_GLOBAL, "")
        if (listens(unit, scheduler_report(scheduler, machine_id, unit->name), target))
            return service_name_of(unit->name);
    return NULL;
}

static char *explain_port(const struct scheduler *scheduler, const struct registry *registry,
                          const struct strlist *needs, const struct target *target)
{
    const struct registry_machine *machine = find_machine(registry, target->address);
    _cleanup_(freep) char *service =
                              machine != NULL ? find_service(scheduler, registry, machine->id, target) : NULL,
                          *where =
                              xasprintf("%s port %u of %s%s%s", target->is_udp ? "UDP" : "TCP", target->port,
                                        target->address, machine != NULL ? ", an address of " : "",
                                        machine != NULL ? machine->hostname : "");

    if (service != NULL && strlist_has(needs, service))
        return xasprintf(REFUSED "the service %s at %s; connect to the service's name instead", service,
                         where);
    if (service != NULL)
        return xasprintf(REFUSED
                         "the service %s at %s; to allow it, connect to the service's name, with Needs=-%s",
                         service, where, service);
    return xasprintf(
        REFUSED "%s; within the cluster, the unit reaches only the services in its Needs=, by their names",
        where);
}

void refusals_explain(const struct scheduler *scheduler, const struct registry *registry,
                      const struct registry_unit *unit, const char *refused, struct strlist *ret)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    strlist_add_split(&words, refused, ' ');
    for (size_t i = 0; i < words.count && i < PORTS_REFUSED_MAX; i++) {
        _cleanup_(freep) char *text = NULL;
        struct target target;
        const char *service;

        if (!read_target(words.items[i], &target))
            continue;
        service = registry_service_at(registry, target.address);
        if (service == NULL)
            text = explain_port(scheduler, registry, &unit->requirements->service.known, &target);
        else if (!strlist_has(&unit->requirements->service.known, service) ||
                 strlist_has(&unit->requirements->service.hidden, service))
            text = xasprintf(REFUSED "the service %s; to allow it, add Needs=-%s", service, service);
        if (text != NULL && !strlist_has(ret, text))
            strlist_add(ret, text);
    }
}
