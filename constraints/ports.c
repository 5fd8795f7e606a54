/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/ports.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "constraints/conflicts.h"

static uint32_t key_of(const struct announced_port *port)
{
    return 2 * port->port + port->udp;
}

static void add_uses(struct port_uses *uses, const struct requirements *r, uint32_t unit, uint32_t machine)
{
    for (size_t i = 0; i < r->service.port_count; i++) {
        GROW(uses->items, uses->capacity, uses->count + 1);
        uses->items[uses->count++] = (struct port_use){key_of(&r->service.ports[i]), unit, machine};
    }
}

static int compare_uses(const void *a, const void *b)
{
    const struct port_use *x = a, *y = b;

    if (x->key != y->key)
        return x->key < y->key ? -1 : 1;
    return (x->unit > y->unit) - (x->unit < y->unit);
}

void ports_init(struct planner *p)
{
    for (uint32_t id = 0; id < p->cluster.unit_count; id++) {
        const struct plan_unit *unit = p->cluster.units[id].facts;

        if (!p->cluster.units[id].active)
            continue;
        add_uses(&p->ports, unit->requirements, id, NONE);
        for (size_t i = 0; i < unit->copy_count; i++) {
            const uint32_t machine = cluster_find_machine(&p->cluster, unit->copies[i].machine);

            if (machine != NONE)
                add_uses(&p->ports, unit->copies[i].requirements, id, machine);
        }
    }
    if (p->ports.count > 1)
        qsort(p->ports.items, p->ports.count, sizeof *p->ports.items, compare_uses);
}

/* The index of the first use of the port, or of a higher one. */
static size_t first_use(const struct port_uses *uses, uint32_t key)
{
    size_t low = 0, high = uses->count;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (uses->items[middle].key < key)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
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

static bool is_anywhere(const struct planner *p, const struct port_use *use)
{
    return use->machine != NONE || p->places[use->unit].machine != NONE || p->cluster.units[use->unit].global;
}

void ports_find_rivals(struct planner *p, uint32_t unit,
                       void (*found)(struct planner *p, uint32_t rival, uint32_t machine))
{
    const struct service_rules *service = &p->cluster.units[unit].facts->requirements->service;

    for (size_t i = 0; i < service->port_count; i++) {
        const uint32_t key = key_of(&service->ports[i]);

        for (size_t j = first_use(&p->ports, key); j < p->ports.count && p->ports.items[j].key == key; j++) {
            const struct port_use *use = &p->ports.items[j];

            if (is_anywhere(p, use) && !may_share(p, unit, use->unit))
                found(p, use->unit, use->machine);
        }
    }
}

bool ports_explain(const struct planner *p, uint32_t unit, uint32_t machine, struct strbuf *why)
{
    const struct service_rules *service = &p->cluster.units[unit].facts->requirements->service;

    for (size_t i = 0; i < service->port_count; i++) {
        const struct announced_port *port = &service->ports[i];
        const uint32_t key = key_of(port);

        for (size_t j = first_use(&p->ports, key); j < p->ports.count && p->ports.items[j].key == key; j++) {
            const struct port_use *use = &p->ports.items[j];

            if (!(use->machine != NONE ? use->machine == machine : planner_has(p, use->unit, machine)) ||
                may_share(p, unit, use->unit))
                continue;
            strbuf_addf(why, "port %u/%s is taken by %s%s", port->port, port->udp ? "udp" : "tcp",
                        use->machine != NONE ? "the old copy of " : "",
                        p->cluster.units[use->unit].facts->name);
            return true;
        }
    }
    return false;
}
