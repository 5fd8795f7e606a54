/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a kept plan with one from scratch, for tests and the simulator. */
#include <config.h>

#include <stdlib.h>

#include "base/alloc.h"
#include "constraints/kept/facts.h"
#include "constraints/kept/kept_plan.h"
#include "constraints/planner_state.h"

static const char *or_none(const char *text)
{
    return text != NULL ? text : "-";
}

static char *compare_facts(struct kept_plan *kept, const struct plan_facts *facts)
{
    const struct cluster *c = &kept_plan_get(kept)->planner->cluster;

    for (size_t i = 0; i < facts->machine_count; i++) {
        const struct plan_machine *known = kept_plan_machine(kept, facts->machines[i].id);

        if (known == NULL || !facts_machines_equal(known, &facts->machines[i]))
            return xasprintf("the kept plan has outdated facts of machine %s", facts->machines[i].id);
    }
    for (size_t i = 0; i < facts->unit_count; i++) {
        const struct plan_unit *known = kept_plan_unit(kept, facts->units[i].name);

        if (known == NULL || !facts_units_equal(known, &facts->units[i]))
            return xasprintf("the kept plan has outdated facts of %s", facts->units[i].name);
    }
    if (c->machine_count != facts->machine_count || c->by_name.count != facts->unit_count)
        return xstrdup("the kept plan has a unit or a machine that is gone");
    return NULL;
}

static void describe_unit(const struct plan *plan, const struct plan_facts *facts,
                          const struct plan_unit *unit, struct strbuf *text)
{
    const struct plan_pending *pending = plan_find_pending(plan, unit->name);
    const char *other;

    if (pending != NULL)
        strbuf_addf(text, "%s waits (%zu, %d): %s\n", unit->name, pending->place, pending->comes,
                    pending->reason);
    for (size_t i = 0; (other = plan_follower(plan, unit->name, i)) != NULL; i++)
        strbuf_addf(text, "%s follows %s\n", other, unit->name);
    for (size_t i = 0; (other = plan_timer(plan, unit->name, i)) != NULL; i++)
        strbuf_addf(text, "%s starts %s\n", other, unit->name);
    if (plan_leads_into_circle(plan, unit->name))
        strbuf_addf(text, "%s leads into a cycle\n", unit->name);
    for (size_t i = 0; unit->requirements->global && i < facts->machine_count; i++) {
        const char *id = facts->machines[i].id;

        strbuf_addf(text, "%s on %s: %d %d\n", unit->name, id, plan_global_wanted(plan, unit->name, id, NULL),
                    plan_global_fits(plan, unit->name, id));
    }
}

static char *describe(const struct plan *plan, const struct plan_facts *facts)
{
    struct strbuf text = {0};
    struct plan_room room;

    strbuf_addf(&text, "%zu units wait, %zu jobs\n", plan->pending_count, plan->queue_count);
    for (size_t i = 0; i < plan->change_count; i++) {
        const struct plan_change *change = &plan->changes[i];

        strbuf_addf(&text, "%s from %s to %s: %s\n", change->unit, or_none(change->from), or_none(change->to),
                    change->reason);
    }
    for (size_t i = 0; i < facts->unit_count; i++)
        describe_unit(plan, facts, &facts->units[i], &text);
    for (size_t i = 0; i < facts->machine_count; i++)
        if (plan_room(plan, facts->machines[i].id, &room) && room.memory + room.cpu > 0)
            strbuf_addf(&text, "%s: %ju, %ju\n", facts->machines[i].id, (uintmax_t)room.memory,
                        (uintmax_t)room.cpu);
    return strbuf_take(&text);
}

char *plan_compare(const struct plan *plan, const struct plan_facts *facts)
{
    _cleanup_(plan_freep) struct plan *reference = plan_new_reference(facts);
    _cleanup_(freep) char *is = describe(plan, facts), *should = describe(reference, facts);

    return streq(is, should) ? NULL : xasprintf("the kept plan is\n%sbut from scratch it is\n%s", is, should);
}

char *kept_plan_compare(struct kept_plan *kept, const struct plan_facts *facts)
{
    char *difference = compare_facts(kept, facts);

    return difference != NULL || kept_plan_get(kept)->incomplete ? difference
                                                                 : plan_compare(kept_plan_get(kept), facts);
}
