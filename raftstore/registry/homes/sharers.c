/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/homes/sharers.h"

#include "raftstore/registry/homes/data.h"
#include "raftstore/registry/registry.h"
#include "raftstore/registry/ties.h"
#include "units/name.h"

static const char *why_on_several_machines(const struct requirements *r)
{
    if (r->global)
        return "it is global";
    return r->update.start_first && !r->state.is_concurrent ? "it has UpdateOrder=start-first" : NULL;
}

const char *sharer_why_no_lease(const char *name, const struct requirements *r)
{
    return requirements_check_leased_name(name, NULL) < 0 ? "its name is too long or ends in \"-\""
                                                          : why_on_several_machines(r);
}

const char *sharer_why_fixed(const struct registry *registry, const struct requirements *r)
{
    bool has_other_data = r->state.has_unnamed;

    for (size_t i = 0; i < r->state.written.count; i++)
        has_other_data = has_other_data || r->state.written.items[i][0] == '/';
    if (has_other_data && registry_is_sticky(registry, r))
        return "it has other data that fleet cannot copy";
    if (r->has_machine_id)
        return "it has MachineID=";
    return r->placement.scheduler != NULL ? "another scheduler places it" : why_on_several_machines(r);
}

bool sharer_only_reads(const struct requirements *r)
{
    return r->quadlet != NULL && r->state.written.count == 0 && !r->state.has_unnamed;
}

struct search {
    const struct registry *registry;
    const struct registry_home *home;
    enum sharers_scope scope;
    struct name_set *fixed;
};

/* Whether a unit without a machine will come to the data of 'owner'. */
static bool is_expected(const struct search *search, const struct registry_unit *unit,
                        const struct registry_unit *owner)
{
    const struct registry_home *anchored = registry_anchor_home(search->registry, unit);
    struct data_place place;

    if (anchored != NULL)
        return streq(anchored->machine_id, search->home->machine_id);
    place = registry_data_of(search->registry, unit);
    if (place.home != NULL && !streq(place.home->machine_id, search->home->machine_id))
        return false;
    return place.binds || (unit->desired != UNIT_STATE_INACTIVE && !registry_in_handover(unit) &&
                           registry_may_follow(unit, owner));
}

static bool is_on_machine(const struct search *search, const struct tie *tie,
                          const struct registry_unit *unit)
{
    const struct registry_home *home = registry_home_of(search->registry, unit);
    const char *machine_id = home != NULL ? home->machine_id : unit->target;

    if (unit->requirements->global || unit_name_is_template(unit->name))
        return false;
    if (machine_id[0] != '\0' || search->scope == SHARERS_PRESENT)
        return streq(machine_id, search->home->machine_id);
    return tie->kind != TIE_DATA || is_expected(search, unit, registry_unit(search->registry, tie->from));
}

/* Only a unit with a home has data. So a job that writes to two databases does not join their groups. A
 * reader with its own data stays out, because it would bring that into the group. */
static bool joins(const void *data, const struct tie *tie)
{
    const struct search *search = data;
    const struct registry *registry = search->registry;
    const struct registry_unit *from = registry_unit(registry, tie->from),
                               *unit = registry_unit(registry, tie->to);
    const struct state_rules *own = &from->requirements->state, *state = &unit->requirements->state;

    if ((tie->kind == TIE_DATA && registry_home_of(registry, from) == NULL) ||
        !is_on_machine(search, tie, unit))
        return false;
    if (tie->kind == TIE_PEER || tie->kind == TIE_TIMER)
        return true;
    if (sharer_why_fixed(registry, unit->requirements) != NULL) {
        if (state_writes(state, &own->written))
            name_set_add(search->fixed, unit->name);
        return false;
    }
    if (registry_home_of(registry, unit) != NULL && !sharer_only_reads(unit->requirements))
        return state_writes(state, &own->written) || state_writes(own, &state->written);
    return tie->kind == TIE_ACTIVATION || state_uses(state, &own->written);
}

void sharers_find(const struct registry *registry, const struct registry_home *home, enum sharers_scope scope,
                  struct sharers *ret)
{
    const struct search search = {registry, home, scope, &ret->fixed};

    name_set_add(&ret->units, home->unit);
    ties_walk(&(struct tie_walk){registry, TIES_SHARERS, joins, .data = &search}, &ret->units);
    NAME_SET_FOREACH (entry, &ret->units) {
        const struct registry_unit *unit = registry_unit(registry, entry->name);
        const struct strlist *written = &unit->requirements->state.written;

        for (size_t i = 0; i < written->count && registry_home_of(registry, unit) != NULL; i++)
            if (!strlist_has(&ret->data, written->items[i]))
                strlist_add(&ret->data, written->items[i]);
    }
}

void sharers_done(struct sharers *sharers)
{
    name_set_done(&sharers->units);
    name_set_done(&sharers->fixed);
    strlist_done(&sharers->data);
}

static void add_if_writer(const struct registry_unit *unit, const struct strlist *data, struct strlist *units)
{
    if (!state_writes(&unit->requirements->state, data) || unit_name_is_template(unit->name))
        return;
    if (!strlist_has(units, unit->name))
        strlist_add(units, unit->name);
    /* A rollout may be preparing another revision than the present one. */
    strlist_take(units, prepare_helper_name(HELPER_PREPARE, unit->name));
}

void sharers_add_frozen(const struct registry *registry, const char *machine_id, const struct strlist *data,
                        struct strlist *units)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_ON_MACHINE, machine_id)
        add_if_writer(unit, data, units);
    REGISTRY_FOREACH (unit, registry, INDEX_GLOBAL, "")
        add_if_writer(unit, data, units);
}
