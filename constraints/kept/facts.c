/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/kept/facts.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "constraints/fit.h"

static void free_const(const void *p)
{
    free((void *)p);
}

static bool same(const char *a, const char *b)
{
    return a == b || (a != NULL && b != NULL && streq(a, b));
}

/* ---- units ---- */

static void release(const struct requirements *r)
{
    requirements_free((struct requirements *)r);
}

const struct plan_unit *facts_copy_unit(const struct plan_unit *unit)
{
    static const size_t texts[] = {
        offsetof(struct plan_unit, name),        offsetof(struct plan_unit, target),
        offsetof(struct plan_unit, last_resort), offsetof(struct plan_unit, home),
        offsetof(struct plan_unit, bound_to),    offsetof(struct plan_unit, lost_machine),
        offsetof(struct plan_unit, awaits)};
    struct plan_unit *copy = xmemdup_with_strings(unit, sizeof *unit, texts, ARRAY_SIZE(texts));
    const char **avoided = unit->avoided_count > 0 ? xcalloc(unit->avoided_count, sizeof *avoided) : NULL;
    struct plan_copy *copies = unit->copy_count > 0 ? xcalloc(unit->copy_count, sizeof *copies) : NULL;

    for (size_t i = 0; i < unit->avoided_count; i++)
        avoided[i] = xstrdup(unit->avoided[i]);
    for (size_t i = 0; i < unit->copy_count; i++) {
        copies[i] = unit->copies[i];
        copies[i].machine = xstrdup(copies[i].machine);
        requirements_ref(copies[i].requirements);
    }
    copy->avoided = avoided;
    copy->copies = copies;
    requirements_ref(unit->requirements);
    if (unit->recheck.ports_before != NULL)
        requirements_ref(unit->recheck.ports_before);
    return copy;
}

void facts_free_unit(const struct plan_unit *copy)
{
    if (copy == NULL)
        return;
    for (size_t i = 0; i < copy->avoided_count; i++)
        free_const(copy->avoided[i]);
    for (size_t i = 0; i < copy->copy_count; i++) {
        free_const(copy->copies[i].machine);
        release(copy->copies[i].requirements);
    }
    free_const(copy->avoided);
    free_const(copy->copies);
    release(copy->requirements);
    release(copy->recheck.ports_before);
    free_const(copy);
}

static bool copies_equal(const struct plan_copy *a, const struct plan_copy *b)
{
    return streq(a->machine, b->machine) && a->requirements == b->requirements && a->present == b->present &&
           a->stops == b->stops;
}

bool facts_units_equal(const struct plan_unit *a, const struct plan_unit *b)
{
    if (a->avoided_count != b->avoided_count || a->copy_count != b->copy_count)
        return false;
    for (size_t i = 0; i < a->avoided_count; i++)
        if (!streq(a->avoided[i], b->avoided[i]))
            return false;
    for (size_t i = 0; i < a->copy_count; i++)
        if (!copies_equal(&a->copies[i], &b->copies[i]))
            return false;
    return a->requirements == b->requirements && a->desired == b->desired && same(a->target, b->target) &&
           same(a->last_resort, b->last_resort) && same(a->home, b->home) && same(a->bound_to, b->bound_to) &&
           same(a->lost_machine, b->lost_machine) && same(a->awaits, b->awaits) &&
           a->keeps_copy == b->keeps_copy && a->pinned == b->pinned &&
           a->avoids_reboots == b->avoids_reboots && a->launch == b->launch && a->has_ended == b->has_ended &&
           a->outdated == b->outdated && a->shares_ports == b->shares_ports &&
           a->recheck.room == b->recheck.room && a->recheck.rules == b->recheck.rules &&
           a->recheck.devices == b->recheck.devices && a->recheck.ports_before == b->recheck.ports_before;
}

/* ---- machines ---- */

const struct plan_machine *facts_copy_machine(const struct plan_machine *machine)
{
    struct plan_machine *copy = xmemdup(machine, sizeof *machine);
    struct plan_label *labels = xcalloc(machine->label_count, sizeof *labels);

    for (size_t i = 0; i < machine->label_count; i++)
        labels[i] = (struct plan_label){xstrdup(machine->labels[i].key), xstrdup(machine->labels[i].value)};
    copy->labels = labels;
    copy->id = xstrdup(machine->id);
    copy->hostname = xstrdup(machine->hostname);
    copy->unavailable = xstrdup(machine->unavailable);
    copy->drain_cause = xstrdup(machine->drain_cause);
    return copy;
}

void facts_free_machine(const struct plan_machine *copy)
{
    if (copy == NULL)
        return;
    for (size_t i = 0; i < copy->label_count; i++) {
        free_const(copy->labels[i].key);
        free_const(copy->labels[i].value);
    }
    free_const(copy->labels);
    free_const(copy->id);
    free_const(copy->hostname);
    free_const(copy->unavailable);
    free_const(copy->drain_cause);
    free_const(copy);
}

bool facts_machines_equal(const struct plan_machine *a, const struct plan_machine *b)
{
    const struct plan_capacity *x = &a->capacity, *y = &b->capacity;

    return a->available == b->available && a->cordoned == b->cordoned && a->lost == b->lost &&
           a->awaits_reboot == b->awaits_reboot && same(a->unavailable, b->unavailable) &&
           same(a->drain_cause, b->drain_cause) && x->known == y->known && x->installed == y->installed &&
           x->memory == y->memory && x->cpu == y->cpu && x->cpus == y->cpus && fit_has_same_labels(a, b);
}
