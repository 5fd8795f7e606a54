/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/homes/data.h"

#include "raftstore/registry/state.h"

/* ---- by the name of a unit (homes.h) ---- */

bool registry_is_sticky(const struct registry *registry, const struct requirements *requirements)
{
    if (registry->level < FEATURE_LEVEL_APPLICATIONS || requirements->global ||
        requirements->update.start_first)
        return false;
    return requirements->state.sticky == STICKY_YES || state_is_sticky_by_volume(requirements) ||
           (registry->level >= FEATURE_LEVEL_DATA && requirements->state.has_argument_volume &&
            state_may_stick(requirements)) ||
           (requirements->state.follows_setting &&
            registry_setting_number(registry, SETTING_STICKY_STATE) != 0);
}

const struct registry_home *registry_recorded_home(const struct registry *registry, const char *name)
{
    const struct registry_home *home;

    HASH_FIND_STR(registry->homes, name, home);
    if (home == NULL)
        HASH_FIND_STR(registry->orphan_homes, name, home);
    return home;
}

const struct registry_home *registry_home_of(const struct registry *registry,
                                             const struct registry_unit *unit)
{
    const struct registry_home *home = registry_is_sticky(registry, unit->requirements)
                                           ? registry_recorded_home(registry, unit->name)
                                           : NULL;

    return home != NULL && home->stage != HOME_EMPTY ? home : NULL;
}

/* ---- by the name of data ---- */

const struct strlist *registry_data_owners(const struct registry *registry, const char *name)
{
    static const struct strlist none;

    return name_map_get(&registry->data_owners, name) ?: (const void *)&none;
}

void registry_data_add(struct registry *registry, struct registry_home *home, const struct strlist *names)
{
    for (size_t i = 0; i < names->count && home->data.count < HOME_DATA_MAX; i++) {
        if (strlist_has(&home->data, names->items[i]))
            continue;
        strlist_add(&home->data, names->items[i]);
        strlist_add(NAME_MAP_ENSURE(&registry->data_owners, names->items[i], struct strlist), home->unit);
    }
}

void registry_data_remove(struct registry *registry, struct registry_home *home, const struct strlist *names)
{
    for (size_t i = home->data.count; i-- > 0;) {
        struct strlist *owners = name_map_get(&registry->data_owners, home->data.items[i]);

        if (!strlist_has(names, home->data.items[i]))
            continue;
        strlist_remove(&home->data, name_map_name(owners));
        strlist_remove(owners, home->unit);
        if (owners->count > 0)
            continue;
        strlist_done(owners);
        name_map_remove(&registry->data_owners, owners);
    }
}

/* ---- the search ---- */

/* Replicas that use one name each have their own data. They continue only the replica with the same instance
 * of another template. A plain unit counts as the first replica. */
static bool is_self_or_sibling(const struct data_user *user, const char *owner)
{
    const char *own = strchr(user->unit, '@');

    if (strncmp(user->unit, owner, strcspn(owner, "@") + 1) == 0)
        return true;
    return own != NULL && user->requirements->state.is_shared && !user->requirements->job.ends &&
           !streq(own, strchr(owner, '@') ?: "@1.service");
}

/* The members of a replicated database may use one name, and have rules that keep them apart. */
static bool may_want_other_machine(const struct data_user *user, const struct registry_unit *owner)
{
    const struct requirements *r = user->requirements;

    if (r->has_machine_id || r->placement.scheduler != NULL || r->update.start_first)
        return true;
    if (strchr(user->unit, '@') != NULL && r->state.written.count == 0 &&
        (placement_keeps_apart(&r->placement) || r->conflicts.count + service_taken_count(&r->service) > 0))
        return true;
    return owner != NULL &&
           (r->machine_of.count > 0 || r->metadata_count > (r->quadlet != NULL ? 1u : 0u) ||
            placement_keeps_apart(&r->placement) || requirements_glob_any(&r->conflicts, owner->name) ||
            requirements_glob_any(&owner->requirements->conflicts, user->unit) ||
            service_shares_port(&r->service, &owner->requirements->service));
}

static bool is_better(const struct data_user *user, const struct data_place *a, const struct data_place *b)
{
    const bool is_here = streq(a->home->machine_id, user->machine_id);

    if (b->home == NULL)
        return true;
    if (is_here != streq(b->home->machine_id, user->machine_id))
        return is_here;
    if (a->binds != b->binds)
        return a->binds;
    return a->home->since != b->home->since ? a->home->since > b->home->since
                                            : strcmp(a->home->unit, b->home->unit) < 0;
}

/* Whether a later unit has taken over the data of a destroyed one. */
static bool has_heir(const struct registry *registry, const struct data_user *user,
                     const struct registry_home *orphan, const struct strlist *owners)
{
    for (size_t i = owners->count; i-- > 0;) {
        const struct registry_home *other = registry_recorded_home(registry, owners->items[i]);

        if (other->since > orphan->since && streq(other->machine_id, orphan->machine_id) &&
            !streq(other->unit, user->unit))
            return true;
    }
    return false;
}

static void search(const struct registry *registry, const struct data_user *user, const char *name,
                   struct data_place *best)
{
    const struct strlist *owners = registry_data_owners(registry, name);

    /* The newest homes tend to be last. With them first, few others need the search for an heir. */
    for (size_t i = owners->count; i-- > 0;) {
        struct data_place place;
        const struct registry_unit *owner;

        if (is_self_or_sibling(user, owners->items[i]))
            continue;
        owner = registry_unit(registry, owners->items[i]);
        place.home = owner != NULL ? registry_home_of(registry, owner)
                                   : registry_recorded_home(registry, owners->items[i]);
        if (place.home == NULL)
            continue;
        place.binds = !may_want_other_machine(user, owner);
        if (is_better(user, &place, best) && (owner != NULL || !has_heir(registry, user, place.home, owners)))
            *best = place;
    }
}

struct data_place registry_find_data(const struct registry *registry, const struct data_user *user,
                                     const char *name)
{
    const struct state_rules *state = &user->requirements->state;
    struct data_place best = {0};

    for (size_t i = 0; i < state->used.count && state->sticky != STICKY_NO && !user->requirements->global;
         i++)
        if (name == NULL || streq(name, state->used.items[i]))
            search(registry, user, state->used.items[i], &best);
    return best;
}

struct data_place registry_data_of(const struct registry *registry, const struct registry_unit *unit)
{
    return registry_find_data(registry, &(struct data_user){unit->name, unit->requirements, unit->target},
                              NULL);
}

const char *registry_binding_cause(const struct registry *registry, const struct registry_unit *unit)
{
    return registry_data_of(registry, unit).binds ? "same data" : "MachineOf=";
}
