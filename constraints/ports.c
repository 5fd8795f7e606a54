/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/ports.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "constraints/conflicts.h"

struct port_use {
    uint32_t unit;
    uint32_t machine; /* Of a copy with another revision; NONE: wherever the unit is. */
};

struct port {
    uint32_t key; /* The number and the protocol. */
    struct port_use *uses;
    size_t count, capacity;
    UT_hash_handle hh;
};

static uint32_t key_of(const struct announced_port *announced)
{
    return 2 * announced->port + announced->udp;
}

static struct port *find_port(const struct planner *p, const struct announced_port *announced)
{
    const uint32_t key = key_of(announced);
    struct port *port;

    HASH_FIND(hh, p->ports, &key, sizeof key, port);
    return port;
}

static void add_uses(struct planner *p, const struct requirements *r, uint32_t unit, uint32_t machine)
{
    for (size_t i = 0; i < service_taken_count(&r->service); i++) {
        struct port *port = find_port(p, &r->service.ports[i]);

        if (port == NULL) {
            port = NEW0(struct port);
            port->key = key_of(&r->service.ports[i]);
            HASH_ADD(hh, p->ports, key, sizeof port->key, port);
        }
        GROW(port->uses, port->capacity, port->count + 1);
        port->uses[port->count++] = (struct port_use){unit, machine};
    }
}

void ports_init(struct planner *p)
{
    for (uint32_t id = 0; id < p->cluster.unit_count; id++) {
        const struct plan_unit *unit = p->cluster.units[id].facts;

        if (!p->cluster.units[id].active)
            continue;
        if (p->cluster.units[id].global)
            add_uses(p, unit->requirements, id, NONE);
        for (size_t i = 0; i < unit->copy_count; i++) {
            const uint32_t machine = cluster_find_machine(&p->cluster, unit->copies[i].machine);

            if (machine != NONE && !unit->copies[i].stops)
                add_uses(p, unit->copies[i].requirements, id, machine);
        }
    }
}

void ports_done(struct planner *p)
{
    struct port *port = p->ports, *next;

    HASH_CLEAR(hh, p->ports);
    for (; port != NULL; port = next) {
        next = port->hh.next;
        free(port->uses);
        free(port);
    }
}

void ports_add_placed(struct planner *p, uint32_t unit)
{
    if (!p->places[unit].has_ports)
        add_uses(p, p->cluster.units[unit].facts->requirements, unit, NONE);
    p->places[unit].has_ports = true;
}

static bool differ_in_type_only(const char *a, const char *b)
{
    const char *dot_a = strrchr(a, '.'), *dot_b = strrchr(b, '.');

    return dot_a != NULL && dot_b != NULL && dot_a - a == dot_b - b &&
           strncmp(a, b, (size_t)(dot_a - a)) == 0;
}

static bool may_share(const struct planner *p, uint32_t unit, uint32_t other)
{
    const struct plan_unit *a = p->cluster.units[unit].facts, *b = p->cluster.units[other].facts;

    return differ_in_type_only(a->name, b->name) || strlist_has(&a->requirements->machine_of, b->name) ||
           strlist_has(&b->requirements->machine_of, a->name) ||
           (!p->cluster.units[other].global && conflicts_replaces(a, b) && planner_replaces(p, unit, other));
}

/* The newest revision of a global unit has its ports also where the rollout is yet to bring it. */
static bool is_used_on(const struct planner *p, const struct port_use *use, uint32_t machine)
{
    if (!p->cluster.units[use->unit].global)
        return machine == (use->machine != NONE ? use->machine : p->places[use->unit].machine);
    if (use->machine == NONE)
        return planner_global_fits(p, use->unit, machine);
    return use->machine == machine && planner_has(p, use->unit, machine);
}

static void find_machines(struct planner *p, const struct port_use *use,
                          void (*found)(struct planner *p, uint32_t rival, uint32_t machine))
{
    const uint32_t machine = use->machine != NONE ? use->machine : p->places[use->unit].machine;

    if (machine != NONE && is_used_on(p, use, machine))
        found(p, use->unit, machine);
    for (uint32_t m = 0;
         machine == NONE && p->cluster.units[use->unit].global && m < p->cluster.machine_count; m++)
        if (is_used_on(p, use, m))
            found(p, use->unit, m);
}

void ports_find_rivals(struct planner *p, uint32_t unit,
                       void (*found)(struct planner *p, uint32_t rival, uint32_t machine))
{
    const struct service_rules *service = &p->cluster.units[unit].facts->requirements->service;

    for (size_t i = 0; i < service_taken_count(service); i++) {
        const struct port *port = find_port(p, &service->ports[i]);

        for (size_t j = 0; port != NULL && j < port->count; j++)
            if (!may_share(p, unit, port->uses[j].unit))
                find_machines(p, &port->uses[j], found);
    }
}

bool ports_explain(const struct planner *p, uint32_t unit, uint32_t machine,
                   const struct service_rules *except, struct strbuf *why)
{
    const struct service_rules *service = &p->cluster.units[unit].facts->requirements->service;

    for (size_t i = 0; i < service_taken_count(service); i++) {
        const struct announced_port *announced = &service->ports[i];
        const struct port *port =
            except == NULL || !service_announces(except, announced) ? find_port(p, announced) : NULL;

        for (size_t j = 0; port != NULL && j < port->count; j++) {
            const struct port_use *use = &port->uses[j];

            if (!is_used_on(p, use, machine) || may_share(p, unit, use->unit))
                continue;
            strbuf_addf(why, "port %u/%s is taken by %s%s", announced->port, announced->udp ? "udp" : "tcp",
                        use->machine != NONE ? "the old copy of " : "",
                        p->cluster.units[use->unit].facts->name);
            return true;
        }
    }
    return false;
}
