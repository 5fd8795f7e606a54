/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/spread.h"

#include "constraints/domains.h"

/* The value that most of the other instances have; 0: there are none. */
static uint32_t gathered_value(const struct planner *p, const struct domain *domain)
{
    uint32_t best = 0, most = 0;

    for (uint32_t value = 1; value < domain->value_count; value++)
        if (spread_others(p, domain, value) > most) {
            most = spread_others(p, domain, value);
            best = value;
        }
    return best;
}

/* The value of the machine that still runs the unit, if no other value has fewer instances; or 0. */
static uint32_t kept_value(const struct planner *p, const struct domain *domain)
{
    const uint32_t machine = cluster_find_machine(&p->cluster,
                                                  p->cluster.units[p->spread.unit].facts->copies[0].machine),
                   own = machine != NONE ? domain->value_of[machine] : 0;

    for (uint32_t value = 1; value < domain->value_count; value++)
        if (domain->instances[value] < domain->instances[own])
            return 0;
    return own;
}

uint32_t spread_rank_in_rollout(const struct spread_key *key, uint32_t value)
{
    const uint32_t outdated = key->domain->outdated[value],
                   staying = key->domain->instances[value] - outdated;

    return value == key->number
               ? 0
               : (staying + 1) * (REPLICAS_MAX + 1) - (outdated < REPLICAS_MAX ? outdated : REPLICAS_MAX);
}

uint32_t spread_twins_in_rollout(const struct planner *p, uint32_t machine)
{
    const struct cluster_unit *unit = &p->cluster.units[p->spread.unit];
    const struct id_list *copies = &p->rooms[machine].copies;
    struct domain *domain = p->spread.machines;
    const uint32_t old = cluster_find_machine(&p->cluster, unit->facts->copies[0].machine),
                   own = old != NONE ? domain->value_of[old] : 0, value = domain->value_of[machine];
    uint32_t unplaced = 0; /* Instances of the same step that are yet to leave the machine. */

    for (size_t i = 0; i < copies->count && unit->template != NULL; i++)
        unplaced += p->cluster.units[copies->items[i]].template == unit->template &&
                    p->places[copies->items[i]].machine == NONE;
    if (domain->instances[value] + unplaced == 0 && domain->instances[own] == domain->outdated[own])
        return 0;
    return spread_rank_in_rollout(&(struct spread_key){domain, 0}, value) - unplaced;
}

void spread_begin(struct planner *p, uint32_t unit)
{
    const struct placement_rules *rules = &p->cluster.units[unit].facts->requirements->placement;
    struct spread *s = &p->spread;

    domains_select_template(p, unit);
    *s = (struct spread){.unit = unit,
                         .starts_first =
                             p->cluster.units[unit].facts->copy_count > 0 && p->places[unit].machine == NONE,
                         .machines = domains_get(p, DOMAIN_MACHINE),
                         .limit_count = rules->limit_count,
                         .spread_count = rules->spread_by.count,
                         .gather_count = rules->gather_by.count,
                         .preferred_count = rules->preferred.count};
    for (size_t i = 0; i < s->limit_count; i++)
        s->limits[i] = (struct spread_key){
            domains_get(p, rules->limits[i].in_all ? DOMAIN_CLUSTER : rules->limits[i].key),
            rules->limits[i].count};
    for (size_t i = 0; i < s->spread_count; i++) {
        struct domain *domain = domains_get(p, rules->spread_by.items[i]);

        s->spread[i] = (struct spread_key){domain, s->starts_first ? kept_value(p, domain) : 0};
    }
    for (size_t i = 0; i < s->gather_count; i++) {
        struct domain *domain = domains_get(p, rules->gather_by.items[i]);

        s->gather[i] = (struct spread_key){domain, gathered_value(p, domain)};
    }
    for (size_t i = 0; i < s->preferred_count; i++) {
        struct domain *domain = domains_get(p, rules->preferred.items[i].key);

        s->preferred[i] =
            (struct spread_key){domain, domain_find_value(domain, rules->preferred.items[i].value)};
    }
}

void spread_gather(struct planner *p, size_t index, uint32_t value)
{
    p->spread.gather[index].number = value;
}

/* Whether another instance is moving away from the machine, and may have to return to its copy there. Two
 * instances that took each other's place would both wait for the other's old copy to stop. */
static bool is_held_by_sibling(const struct planner *p, uint32_t machine)
{
    const uint32_t id = p->spread.unit;
    const struct cluster_template *template = p->cluster.units[id].template;
    const struct id_list *copies = &p->rooms[machine].copies;
    bool is_held = false;

    if (template == NULL || p->places[id].machine == machine || p->places[id].origin == machine)
        return false;
    for (size_t i = 0; i < copies->count; i++) {
        const struct cluster_unit *other = &p->cluster.units[copies->items[i]];

        if (copies->items[i] == id)
            return false;
        if (other->template == template && other->facts->keeps_copy && other->facts->last_resort == NULL &&
            streq(other->facts->copies[0].machine, p->cluster.machines[machine]->id))
            is_held = true;
    }
    return is_held;
}

static bool is_full(const struct planner *p, const struct spread_key *limit, uint32_t machine)
{
    const uint32_t value = limit->domain->value_of[machine];

    return value == 0 || spread_others(p, limit->domain, value) >= limit->number ||
           (limit->domain == p->spread.machines && limit->number == 1 && is_held_by_sibling(p, machine));
}

static bool is_apart(const struct spread_key *gather, uint32_t machine)
{
    const uint32_t value = gather->domain->value_of[machine];

    return value == 0 || (gather->number != 0 && value != gather->number);
}

enum fit spread_fit(const struct planner *p, uint32_t machine)
{
    const struct spread *s = &p->spread;

    for (size_t i = 0; i < s->limit_count; i++)
        if (is_full(p, &s->limits[i], machine))
            return FIT_MAX_PER;
    for (size_t i = 0; i < s->gather_count; i++)
        if (is_apart(&s->gather[i], machine))
            return FIT_GATHER_BY;
    return FIT_YES;
}

bool spread_fits_values(const struct planner *p, uint32_t machine)
{
    const struct spread *s = &p->spread;

    for (size_t i = 0; i < s->limit_count; i++)
        if (s->limits[i].domain != s->machines && is_full(p, &s->limits[i], machine))
            return false;
    for (size_t i = 0; i < s->gather_count; i++)
        if (is_apart(&s->gather[i], machine))
            return false;
    return true;
}

bool spread_may_fit(const struct planner *p, uint32_t machine)
{
    for (size_t i = 0; i < p->spread.limit_count; i++)
        if (p->spread.limits[i].domain->value_of[machine] == 0)
            return false;
    return true;
}

uint32_t spread_unmet(const struct planner *p, uint32_t machine)
{
    const struct spread *s = &p->spread;
    uint32_t unmet = 0;

    for (size_t i = 0; i < s->preferred_count; i++)
        unmet += s->preferred[i].number == 0 ||
                 s->preferred[i].domain->value_of[machine] != s->preferred[i].number;
    return unmet;
}

void spread_explain(const struct planner *p, uint32_t machine, enum fit fit, struct strbuf *why)
{
    const struct spread *s = &p->spread;
    const struct spread_key *key = fit == FIT_MAX_PER ? s->limits : s->gather;
    uint32_t value;

    while (fit == FIT_MAX_PER ? !is_full(p, key, machine) : !is_apart(key, machine))
        key++;
    value = key->domain->value_of[machine];
    if (value == 0)
        strbuf_addf(why, "%s=%s: this machine has no metadata key \"%s\"", fit_to_string(fit),
                    key->domain->key, key->domain->key);
    else if (fit == FIT_GATHER_BY)
        strbuf_addf(why, "GatherBy=%s: the other instances are on machines with %s=%s", key->domain->key,
                    key->domain->key, key->domain->texts[key->number]);
    else if (streq(key->domain->key, DOMAIN_CLUSTER))
        strbuf_addf(why, "MaxPer=cluster=%u: the cluster has reached this limit", key->number);
    else if (streq(key->domain->key, DOMAIN_MACHINE))
        strbuf_addf(why, "MaxPer=machine=%u: this machine has reached this limit", key->number);
    else
        strbuf_addf(why, "MaxPer=%s=%u: %s=%s has reached this limit", key->domain->key, key->number,
                    key->domain->key, key->domain->texts[value]);
}
