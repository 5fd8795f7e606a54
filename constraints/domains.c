/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/domains.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/numbering.h"
#include "constraints/planner_state.h"

/* The size of the name up to its '@', and with it; 0: the unit is no instance. */
static size_t template_size(const char *name)
{
    const char *at = strchr(name, '@');

    return at != NULL ? (size_t)(at - name) + 1 : 0;
}

static bool has_template(const char *name, const char *like, size_t size)
{
    return strncmp(name, like, size) == 0 && streq(strrchr(name, '.'), strrchr(like, '.'));
}

static const char *name_of(const struct planner *p, uint32_t unit)
{
    return p->cluster.units[unit].facts->name;
}

/* Whether the unit is an instance of the template in view. */
static bool is_in_view(const struct planner *p, uint32_t unit)
{
    const struct domains *d = &p->domains;
    const char *name;

    if (unit < d->first || unit >= d->end)
        return false;
    name = name_of(p, d->first);
    return d->end == d->first + 1 || has_template(name_of(p, unit), name, template_size(name));
}

void domains_select_template(struct planner *p, uint32_t unit)
{
    struct domains *d = &p->domains;
    const char *name = name_of(p, unit);
    const size_t size = template_size(name);

    if (is_in_view(p, unit))
        return;
    d->view++;
    d->first = unit;
    d->end = unit + 1;
    if (size == 0)
        return;
    while (d->first > 0 && strncmp(name_of(p, d->first - 1), name, size) == 0)
        d->first--;
    while (d->end < p->cluster.unit_count && strncmp(name_of(p, d->end), name, size) == 0)
        d->end++;
    while (!has_template(name_of(p, d->first), name, size)) /* 'first' stands for the template. */
        d->first++;
}

/* ---- domains ---- */

static struct domain *domain_new(const struct cluster *c, const char *key)
{
    struct domain *domain = NEW0(struct domain);
    _cleanup_(numbering_done) struct numbering values = {0};

    domain->key = key;
    domain->value_of = xcalloc(c->machine_count, sizeof *domain->value_of);
    domain->texts = xcalloc(c->machine_count + 1, sizeof *domain->texts);
    for (size_t m = 0; m < c->machine_count; m++) {
        const char *text = streq(key, DOMAIN_MACHINE)   ? c->machines[m]->id
                           : streq(key, DOMAIN_CLUSTER) ? ""
                                                        : fit_find_label(c->machines[m], key);

        domain->value_of[m] = text != NULL ? numbering_intern(&values, text) : 0;
        domain->texts[domain->value_of[m]] = text;
    }
    domain->value_count = values.count + 1;
    domain->instances = xcalloc(domain->value_count, sizeof *domain->instances);
    domain->outdated = xcalloc(domain->value_count, sizeof *domain->outdated);
    return domain;
}

static void count_instance(const struct planner *p, struct domain *domain, uint32_t unit, uint32_t machine,
                           int by)
{
    domain->instances[domain->value_of[machine]] += (uint32_t)by;
    if (p->cluster.units[unit].facts->outdated)
        domain->outdated[domain->value_of[machine]] += (uint32_t)by;
}

static void count_instances(const struct planner *p, struct domain *domain)
{
    memset(domain->instances, 0, domain->value_count * sizeof *domain->instances);
    memset(domain->outdated, 0, domain->value_count * sizeof *domain->outdated);
    for (uint32_t i = p->domains.first; i < p->domains.end; i++)
        if (p->places[i].machine != NONE && is_in_view(p, i))
            count_instance(p, domain, i, p->places[i].machine, 1);
    domain->view = p->domains.view;
}

struct domain *domains_get(struct planner *p, const char *key)
{
    struct domain *domain;

    HASH_FIND_STR(p->domains.table, key, domain);
    if (domain == NULL) {
        domain = domain_new(&p->cluster, key);
        HASH_ADD_KEYPTR(hh, p->domains.table, domain->key, strlen(domain->key), domain);
    }
    if (domain->view != p->domains.view)
        count_instances(p, domain);
    return domain;
}

uint32_t domain_find_value(const struct domain *domain, const char *text)
{
    for (uint32_t i = 1; i < domain->value_count; i++)
        if (streq(domain->texts[i], text))
            return i;
    return 0;
}

void domains_count(struct planner *p, uint32_t unit, uint32_t machine, int by)
{
    struct domain *domain, *next;

    if (p->domains.table == NULL || !is_in_view(p, unit))
        return;
    HASH_ITER (hh, p->domains.table, domain, next)
        if (domain->view == p->domains.view)
            count_instance(p, domain, unit, machine, by);
}

void domains_done(struct domains *d)
{
    struct domain *domain, *next;

    HASH_ITER (hh, d->table, domain, next) {
        HASH_DEL(d->table, domain);
        free(domain->value_of);
        free(domain->instances);
        free(domain->outdated);
        free(domain->texts);
        free(domain);
    }
}
