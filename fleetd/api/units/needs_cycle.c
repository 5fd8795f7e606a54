/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include <uthash.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/units/rules.h"

/* What the units that announce a service need together. Units that announce nothing are in no circle. */
struct node {
    char *service;
    struct strlist needs;
    UT_hash_handle hh;
};

static void add_needs(struct node **nodes, const char *service, const struct strlist *needs)
{
    struct node *node;

    HASH_FIND_STR(*nodes, service, node);
    if (node == NULL) {
        node = NEW0(struct node);
        node->service = xstrdup(service);
        HASH_ADD_KEYPTR(hh, *nodes, node->service, strlen(node->service), node);
    }
    for (size_t i = 0; i < needs->count; i++)
        if (!strlist_has(&node->needs, needs->items[i]))
            strlist_add(&node->needs, needs->items[i]);
}

static void add_unit(struct node **nodes, const char *unit, const struct service_rules *rules)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    if (rules->needs.count > 0)
        service_add_names(rules, unit, &names);
    for (size_t i = 0; i < names.count; i++)
        add_needs(nodes, names.items[i], &rules->needs);
}

static const struct strlist *needs_of(const char *service, void *data)
{
    struct node *const *nodes = data, *node;

    HASH_FIND_STR(*nodes, service, node);
    return node != NULL ? &node->needs : NULL;
}

static bool may_close_circle(const struct requirements *requirements)
{
    return requirements != NULL && requirements->service.port_count > 0 &&
           requirements->service.needs.count > 0;
}

static int compare_units(const void *a, const void *b)
{
    const struct api_unit_after *x = a, *y = b;

    return strcmp(x->name, y->name);
}

static void add_units(struct node **nodes, const struct registry *registry,
                      const struct api_unit_after *changed, size_t changed_count)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(registry, &count);

    for (size_t i = 0; i < count; i++) {
        const struct api_unit_after key = {.name = units[i]->name};

        if (bsearch(&key, changed, changed_count, sizeof key, compare_units) == NULL)
            add_unit(nodes, units[i]->name, &units[i]->requirements->service);
    }
    for (size_t i = 0; i < changed_count; i++)
        if (changed[i].requirements != NULL)
            add_unit(nodes, changed[i].name, &changed[i].requirements->service);
}

int api_needs_check(const struct registry *registry, struct api_unit_after *changed, size_t count,
                    struct err *err)
{
    struct node *nodes = NULL, *node, *next;
    bool any = false;
    int r = 0;

    for (size_t i = 0; i < count; i++)
        any = any || may_close_circle(changed[i].requirements);
    if (!any)
        return 0;
    qsort(changed, count, sizeof *changed, compare_units);
    add_units(&nodes, registry, changed, count);
    /* All services of a unit need the same, so its own name leads to each circle that it closes. */
    for (size_t i = 0; i < count && r == 0; i++) {
        _cleanup_(freep) char *service =
            may_close_circle(changed[i].requirements) ? service_name_of(changed[i].name) : NULL;

        if (service != NULL)
            r = api_cycle_check("Needs", service, needs_of, &nodes, err);
        if (r < 0)
            err_prefix(err, r, "unit %s", changed[i].name);
    }
    HASH_ITER (hh, nodes, node, next) {
        HASH_DEL(nodes, node);
        strlist_done(&node->needs);
        free(node->service);
        free(node);
    }
    return r;
}
