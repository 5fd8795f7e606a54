/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/ports.h"

#include <string.h>

#include "constraints/conflicts.h"
#include "constraints/room.h"

struct port_use {
    uint32_t unit; /* NONE: the port is free. */
    bool by_copy;  /* One with another revision. */
};

static bool differ_in_type_only(const char *a, const char *b)
{
    const char *dot_a = strrchr(a, '.'), *dot_b = strrchr(b, '.');

    return dot_a != NULL && dot_b != NULL && dot_a - a == dot_b - b &&
           strncmp(a, b, (size_t)(dot_a - a)) == 0;
}

static bool may_share(const struct planner *p, uint32_t unit, uint32_t other)
{
    const struct plan_unit *a = p->cluster.units[unit].facts, *b = p->cluster.units[other].facts;

    if ((a->shares_ports || b->shares_ports) &&
        p->cluster.units[unit].template == p->cluster.units[other].template)
        return true;
    return differ_in_type_only(a->name, b->name) || strlist_has(&a->requirements->machine_of, b->name) ||
           strlist_has(&b->requirements->machine_of, a->name) ||
           (!p->cluster.units[other].global && conflicts_replaces(a, b) && planner_replaces(p, unit, other));
}

static bool copy_announces(const struct plan_copy *copy, const struct announced_port *port)
{
    return copy != NULL && !copy->stops && service_announces(&copy->requirements->service, port);
}

static bool announces(const struct planner *p, uint32_t unit, const struct announced_port *port)
{
    return service_announces(&p->cluster.units[unit].facts->requirements->service, port);
}

/* 0: the unit was there before the plan. */
static uint32_t arrival_of(const struct planner *p, uint32_t unit)
{
    return p->places[unit].machine == p->places[unit].origin ? 0 : p->places[unit].order;
}

/* The newest revision of a global unit has its ports also where the rollout is yet to bring it. */
static struct port_use find_use(const struct planner *p, uint32_t unit, uint32_t machine,
                                const struct announced_port *port)
{
    const struct id_list *globals = &p->cluster.globals, *copies = &p->rooms[machine].copies,
                         *placed = &p->rooms[machine].units;
    uint32_t first = NONE;

    for (size_t i = 0; i < globals->count; i++) {
        const uint32_t other = globals->items[i];
        const struct global_place *place = planner_global(p, other, machine);
        const bool itself = place->fits && announces(p, other, port);

        if ((itself || (place->applies && copy_announces(place->held, port))) && !may_share(p, unit, other))
            return (struct port_use){other, !itself};
    }
    for (size_t i = 0; i < copies->count; i++) {
        const uint32_t other = copies->items[i];

        if (p->cluster.units[other].active && copy_announces(room_find_copy(p, other, machine), port) &&
            !may_share(p, unit, other))
            return (struct port_use){other, true};
    }
    for (size_t i = 0; i < placed->count; i++) {
        const uint32_t other = placed->items[i];

        if ((p->cluster.units[other].port_bits & p->cluster.units[unit].port_bits) != 0 &&
            announces(p, other, port) && !may_share(p, unit, other) &&
            (first == NONE || arrival_of(p, other) < arrival_of(p, first)))
            first = other;
    }
    return (struct port_use){first, false};
}

uint32_t ports_rival(const struct planner *p, uint32_t unit, uint32_t machine)
{
    const struct service_rules *service = &p->cluster.units[unit].facts->requirements->service;
    uint32_t rival = NONE;

    for (size_t i = 0; i < service_taken_count(service) && rival == NONE; i++)
        rival = find_use(p, unit, machine, service_taken(service, i)).unit;
    return rival;
}

bool ports_explain(const struct planner *p, uint32_t unit, uint32_t machine,
                   const struct service_rules *except, struct strbuf *why)
{
    const struct service_rules *service = &p->cluster.units[unit].facts->requirements->service;

    for (size_t i = 0; i < service_taken_count(service); i++) {
        const struct announced_port *port = service_taken(service, i);
        const struct port_use use = find_use(p, unit, machine, port);

        if (use.unit == NONE || (except != NULL && service_announces(except, port)))
            continue;
        strbuf_addf(why, "port %u/%s is taken by %s%s", port->port, port->udp ? "udp" : "tcp",
                    use.by_copy ? "the old copy of " : "", cluster_unit_name(&p->cluster, use.unit));
        return true;
    }
    return false;
}
