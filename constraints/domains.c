/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/domains.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hash_free.h"
#include "base/numbering.h"
#include "constraints/planner_state.h"

/* Whether the unit is an instance of the template in view. */
static bool is_in_view(const struct planner *p, uint32_t unit)
{
    const struct cluster_template *template = p->cluster.units[unit].template;

    return p->domains.view > 0 && template == p->domains.template &&
           (template != NULL || unit == p->domains.unit);
}

void domains_select_template(struct planner *p, uint32_t unit)
{
    if (is_in_view(p, unit))
        return;
    p->domains.view++;
    p->domains.template = p->cluster.units[unit].template;
    p->domains.unit = unit;
}

/* ---- domains ---- */

static struct domain *domain_new(const struct cluster *c, const char *key)
{
    struct domain *domain = NEW0(struct domain);
    _cleanup_(numbering_done) struct numbering values = {0};

    domain->key = xstrdup(key);
    domain->value_of = xcalloc(c->machine_count, sizeof *domain->value_of);
    domain->texts = xcalloc(c->machine_count + 1, sizeof *domain->texts);
    for (size_t i = 0; i < c->machine_count; i++) {
        const uint32_t m = c->by_id.items[i];
        const char *text = streq(key, DOMAIN_MACHINE)   ? c->machines[m]->id
                           : streq(key, DOMAIN_CLUSTER) ? ""
                                                        : fit_find_label(c->machines[m], key);

        domain->value_of[m] = text != NULL ? numbering_intern(&values, text) : 0;
        if (domain->texts[domain->value_of[m]] == NULL)
            domain->texts[domain->value_of[m]] = xstrdup(text);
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
    const struct cluster_template *template = p->domains.template;
    const uint32_t *units = template != NULL ? template->instances.items : &p->domains.unit;

    memset(domain->instances, 0, domain->value_count * sizeof *domain->instances);
    memset(domain->outdated, 0, domain->value_count * sizeof *domain->outdated);
    for (size_t i = 0; i < (template != NULL ? template->instances.count : 1); i++)
        if (p->places[units[i]].machine != NONE)
            count_instance(p, domain, units[i], p->places[units[i]].machine, 1);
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

static void domain_free(struct domain *domain)
{
    free(domain->value_of);
    free(domain->instances);
    free(domain->outdated);
    for (uint32_t i = 0; i < domain->value_count; i++)
        free(domain->texts[i]);
    free(domain->texts);
    free(domain->key);
    free(domain);
}

void domains_done(struct domains *d)
{
    HASH_FREE_ALL(d->table, domain_free);
}
