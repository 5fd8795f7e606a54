/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/ties.h"

#include "base/cleanup.h"
#include "raftstore/registry/registry.h"

static const struct purpose {
    unsigned kinds;
    size_t limit;
    /* Units that name the same global unit are not tied to each other, so most walks skip global units. */
    bool offers_global;
} purposes[TIES_PURPOSE_COUNT] = {
    /* It begins with the writers. No limit: a unit that is left out would go on with the old data. */
    [TIES_LEASE] = {TIE_PEER | TIE_TIMER | TIE_ACTIVATION, SIZE_MAX, .offers_global = false},
    /* All that may run on the data, which a global unit can do, too (homes/sharers.h). */
    [TIES_SHARERS] = {TIE_PEER | TIE_TIMER | TIE_ACTIVATION | TIE_DATA, SIZE_MAX, .offers_global = true},
    /* The least that leaves with data. The caller goes by each unit's machine, and refuses more than
       TIED_MAX. */
    [TIES_MOVE] = {TIE_PEER | TIE_TIMER | TIE_DATA_NAME, TIED_MAX + 1, .offers_global = true},
    /* The units that the planner moves together. Further ones are not waited for. */
    [TIES_PREPARATION] = {TIE_PEER | TIE_TIMER, TIED_MAX, .offers_global = false},
    /* A timer is updated independently of its service. */
    [TIES_ROLLOUT] = {TIE_PEER, TIED_MAX, .offers_global = false},
    /* Only a tie that the user has written is a reason to refuse a file. */
    [TIES_REFUSAL] = {TIE_PEER, TIED_MAX + 1, .offers_global = false},
    /* No limit: a part of a group cannot be placed. The planner takes timers along later. */
    [TIES_FIRST_PLACEMENT] = {TIE_PEER, SIZE_MAX, .offers_global = true},
};

struct walker {
    const struct tie_walk *walk;
    const struct purpose *purpose;
    struct name_set *units;
    const char *from; /* The unit whose ties are being followed. */
    const struct requirements *own;
    bool is_cut;
};

static const struct requirements *requirements_of(const struct tie_walk *walk, const char *name)
{
    const struct registry_unit *unit;

    if (walk->requirements != NULL)
        return walk->requirements(walk->data, name);
    unit = registry_unit(walk->registry, name);
    return unit != NULL ? unit->requirements : NULL;
}

static bool is_tied(const struct walker *w, enum tie_kind kind, const char *name,
                    const struct requirements *r)
{
    switch (kind) {
    case TIE_PEER: return strlist_has(&r->machine_of, w->from) || strlist_has(&w->own->machine_of, name);
    case TIE_TIMER: return streq(r->timer_starts ?: "", w->from) || streq(w->own->timer_starts ?: "", name);
    case TIE_DATA_NAME: return state_overlaps(&w->own->state.written, &r->state.used);
    case TIE_DATA:
        return state_uses(&r->state, &w->own->state.written) ||
               state_writes(&w->own->state, &r->state.written);
    case TIE_ACTIVATION: return streq(r->activates ?: "", w->from);
    }
    return false;
}

/* Adds the unit if it has a tie of one of these kinds. */
static void offer(struct walker *w, unsigned kinds, const char *name)
{
    const struct requirements *r = name_set_has(w->units, name) ? NULL : requirements_of(w->walk, name);

    if (r == NULL || (r->global && !w->purpose->offers_global))
        return;
    for (unsigned kind = 1; kind <= kinds; kind <<= 1) {
        const struct tie tie = {(enum tie_kind)kind, w->from, name};

        if (!(kind & kinds & w->purpose->kinds) || !is_tied(w, tie.kind, name, r) ||
            (w->walk->accepts != NULL && !w->walk->accepts(w->walk->data, &tie)))
            continue;
        if (name_set_count(w->units) < w->purpose->limit)
            name_set_add(w->units, name);
        else
            w->is_cut = true;
        return;
    }
}

static void offer_index(struct walker *w, unsigned kinds, enum registry_index index, const char *key)
{
    const struct registry_unit *other;

    if (!(kinds & w->purpose->kinds) || w->walk->source.replaces_indexes)
        return;
    REGISTRY_FOREACH (other, w->walk->registry, index, key) {
        if (w->is_cut)
            break;
        offer(w, kinds, other->name);
    }
}

static void offer_source(struct walker *w)
{
    const struct tie_source *source = &w->walk->source;
    const char *name;

    for (unsigned kind = 1; kind <= w->purpose->kinds && source->get != NULL; kind <<= 1)
        for (size_t i = 0; (kind & w->purpose->kinds) && !w->is_cut &&
                           (name = source->get(source->data, w->from, (enum tie_kind)kind, i)) != NULL;
             i++)
            offer(w, kind, name);
}

static void offer_sharers(struct walker *w, const struct strlist *data)
{
    _cleanup_(strlist_done) struct strlist keys = {0};

    state_add_with_parents(data, &keys);
    for (size_t i = 0; i < keys.count; i++) {
        offer_index(w, TIE_DATA, INDEX_DATA, keys.items[i]);
        offer_index(w, TIE_DATA, INDEX_DATA_OPENED, keys.items[i]);
    }
    for (size_t i = 0; i < data->count; i++)
        offer_index(w, TIE_DATA, INDEX_DATA_BELOW, data->items[i]);
}

static void follow_ties(struct walker *w)
{
    const struct requirements *r = w->own;

    for (size_t i = 0; i < r->machine_of.count; i++)
        offer(w, TIE_PEER, r->machine_of.items[i]);
    if (r->timer_starts != NULL)
        offer(w, TIE_TIMER, r->timer_starts);
    offer_index(w, TIE_PEER | TIE_TIMER, INDEX_NAMING, w->from);
    for (size_t i = 0; i < r->state.written.count; i++)
        offer_index(w, TIE_DATA_NAME, INDEX_DATA, r->state.written.items[i]);
    offer_index(w, TIE_ACTIVATION, INDEX_ACTIVATING, w->from);
    offer_sharers(w, &r->state.written);
    offer_sharers(w, &r->state.opened);
    offer_source(w);
}

bool ties_walk(const struct tie_walk *walk, struct name_set *units)
{
    struct walker w = {.walk = walk, .purpose = &purposes[walk->purpose], .units = units};

    NAME_SET_FOREACH (entry, units) {
        w.from = entry->name;
        w.own = requirements_of(walk, entry->name);
        if (w.own != NULL)
            follow_ties(&w);
        if (w.is_cut)
            return false;
    }
    return true;
}
