/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/homes/data.h"

#include "base/alloc.h"
#include "raftstore/registry/state.h"

/* ---- by the name of a unit (homes.h) ---- */

/* With SharedState=yes, a sticky unit starts its second copy on its home. */
static bool starts_elsewhere(const struct requirements *requirements)
{
    return requirements->update.start_first && !requirements->state.is_concurrent;
}

bool registry_is_sticky(const struct registry *registry, const struct requirements *requirements)
{
    if (registry->level < FEATURE_LEVEL_APPLICATIONS || requirements->global)
        return false;
    if (starts_elsewhere(requirements)) /* Only this spelling of a volume is accepted with it. */
        return registry->level >= FEATURE_LEVEL_NEW_HOMES && requirements->state.has_argument_volume &&
               state_may_stick(requirements);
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

struct data_owners {
    struct strlist units; /* In the order of is_newer(), the newest home last. */
    bool is_mixed;        /* They have not always been instances of one template. */
};

static bool is_same_family(const char *a, const char *b)
{
    return strncmp(a, b, strcspn(b, "@") + 1) == 0;
}

static bool is_newer(const struct registry_home *a, const struct registry_home *b)
{
    return a->since != b->since ? a->since > b->since : strcmp(a->unit, b->unit) < 0;
}

const struct strlist *registry_data_owners(const struct registry *registry, const char *name)
{
    static const struct strlist none;
    const struct data_owners *owners = name_map_get(&registry->data_owners, name);

    return owners != NULL ? &owners->units : &none;
}

static void add_owner(struct registry *registry, const char *name, const struct registry_home *home)
{
    struct data_owners *owners = NAME_MAP_ENSURE(&registry->data_owners, name, struct data_owners);
    struct strlist *units = &owners->units;
    char *unit = xstrdup(home->unit);
    size_t low = 0, high = units->count;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (is_newer(home, registry_recorded_home(registry, units->items[middle])))
            low = middle + 1;
        else
            high = middle;
    }
    strlist_take(units, unit);
    owners->is_mixed = owners->is_mixed || !is_same_family(unit, units->items[0]);
    memmove(&units->items[low + 1], &units->items[low], (units->count - 1 - low) * sizeof *units->items);
    units->items[low] = unit;
}

void registry_data_add(struct registry *registry, struct registry_home *home, const struct strlist *names)
{
    for (size_t i = 0; i < names->count && home->data.count < HOME_DATA_MAX; i++) {
        if (strlist_has(&home->data, names->items[i]))
            continue;
        strlist_add(&home->data, names->items[i]);
        add_owner(registry, names->items[i], home);
    }
}

void registry_data_remove(struct registry *registry, struct registry_home *home, const struct strlist *names)
{
    for (size_t i = home->data.count; i-- > 0;) {
        struct data_owners *owners = name_map_get(&registry->data_owners, home->data.items[i]);

        if (!strlist_has(names, home->data.items[i]))
            continue;
        strlist_remove(&home->data, name_map_name(owners));
        strlist_remove(&owners->units, home->unit);
        if (owners->units.count > 0)
            continue;
        strlist_done(&owners->units);
        name_map_remove(&registry->data_owners, owners);
    }
}

/* ---- the search ---- */

/* Replicas that use one name each have their own data. They continue only the replica with the same instance
 * of another template. A plain unit counts as the first replica. */
static bool is_self_or_sibling(const struct data_user *user, const char *owner)
{
    const char *own = strchr(user->unit, '@');

    if (is_same_family(user->unit, owner))
        return true;
    return own != NULL && user->requirements->state.is_shared && !user->requirements->job.ends &&
           !streq(own, strchr(owner, '@') ?: "@1.service");
}

/* The members of a replicated database may use one name, and have rules that keep them apart. */
static bool may_want_other_machine(const struct data_user *user, const struct registry_unit *owner)
{
    const struct requirements *r = user->requirements;

    if (r->has_machine_id || r->placement.scheduler != NULL || starts_elsewhere(r))
        return true;
    if (strchr(user->unit, '@') != NULL && r->state.written.count == 0 &&
        (placement_keeps_apart(&r->placement) || r->conflicts.count + service_taken_count(&r->service) > 0))
        return true;
    return owner != NULL &&
           (r->metadata_count > (r->quadlet != NULL ? 1u : 0u) || placement_keeps_apart(&r->placement) ||
            requirements_glob_any(&r->conflicts, owner->name) ||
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
    return is_newer(a->home, b->home);
}

/* Whether only a newer home can be better. */
static bool is_ideal(const struct data_user *user, const struct data_place *place)
{
    return place->home != NULL && (place->binds || may_want_other_machine(user, NULL)) &&
           (user->machine_id[0] == '\0' || streq(place->home->machine_id, user->machine_id));
}

/* Whether a later unit has taken over the data of a destroyed one. */
static bool has_heir(const struct registry *registry, const struct data_user *user,
                     const struct registry_home *orphan, const struct strlist *owners)
{
    for (size_t i = owners->count; i-- > 0;) {
        const struct registry_home *other = registry_recorded_home(registry, owners->items[i]);

        if (other->since <= orphan->since)
            break;
        if (streq(other->machine_id, orphan->machine_id) && !streq(other->unit, user->unit))
            return true;
    }
    return false;
}

/* An unloaded unit keeps its home, like a destroyed one, and writes no more. An aborted update leaves such
 * units. */
static bool has_left(const struct registry *registry, const struct registry_unit *owner)
{
    return owner == NULL ||
           (registry->level >= FEATURE_LEVEL_POINTS && owner->desired == UNIT_STATE_INACTIVE);
}

/* Whether a unit that has left may never have started, while an earlier one is known to have used the data.
 */
static bool hides_used_home(const struct registry *registry, const struct data_user *user,
                            const struct strlist *owners, size_t orphan)
{
    if (registry->level < FEATURE_LEVEL_DOUBTED_HOMES ||
        registry_recorded_home(registry, owners->items[orphan])->stage == HOME_USED)
        return false;
    for (size_t i = orphan; i-- > 0;)
        if (!is_self_or_sibling(user, owners->items[i]) &&
            registry_recorded_home(registry, owners->items[i])->stage == HOME_USED)
            return true;
    return false;
}

bool registry_awaits_removal(const struct registry *registry, const char *unit)
{
    for (const struct registry_point *point = registry->open_points; point != NULL;
         point = point->open_next) {
        const struct point_unit *entry = name_map_get(&point->units, unit);

        if (entry != NULL && entry->is_removed)
            return true;
    }
    return false;
}

static void search(const struct registry *registry, const struct data_user *user, const char *name,
                   struct data_place *best)
{
    const struct data_owners *entry = name_map_get(&registry->data_owners, name);
    const struct strlist *owners = entry != NULL ? &entry->units : NULL;

    if (entry == NULL || (!entry->is_mixed && is_same_family(user->unit, owners->items[0])))
        return;
    for (size_t i = owners->count; i-- > 0;) {
        struct data_place place;
        const struct registry_unit *owner, *rival;

        if (is_self_or_sibling(user, owners->items[i]))
            continue;
        owner = registry_unit(registry, owners->items[i]);
        place.home = owner != NULL ? registry_home_of(registry, owner)
                                   : registry_recorded_home(registry, owners->items[i]);
        if (place.home == NULL || (has_left(registry, owner) && hides_used_home(registry, user, owners, i)))
            continue;
        if (is_ideal(user, best) && !is_newer(place.home, best->home))
            return;
        /* A unit never runs beside the release that removes it, so its ports and conflicts do not count. */
        rival =
            owner != NULL && !registry_awaits_removal(registry, registry_history_owner(registry, owner)->name)
                ? owner
                : NULL;
        place.attracts = !may_want_other_machine(user, rival);
        place.binds = place.attracts && (rival == NULL || user->requirements->machine_of.count == 0);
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

const struct registry_home *registry_anchor_home(const struct registry *registry,
                                                 const struct registry_unit *unit)
{
    const struct registry_home *home =
        unit->anchor != NULL ? registry_recorded_home(registry, unit->anchor) : NULL;

    return home != NULL && (unit->target[0] == '\0' || streq(unit->target, home->machine_id)) ? home : NULL;
}

static bool are_same(const struct strlist *a, const struct strlist *b)
{
    for (size_t i = 0; i < a->count && a->count == b->count; i++)
        if (!streq(a->items[i], b->items[i]))
            return false;
    return a->count == b->count;
}

static bool has_same_metadata(const struct requirements *a, const struct requirements *b)
{
    for (size_t i = 0; i < a->metadata_count && a->metadata_count == b->metadata_count; i++) {
        const struct requirements_metadata *x = &a->metadata[i], *y = &b->metadata[i];

        if (!streq(x->key, y->key) || !are_same(&x->values, &y->values) ||
            !are_same(&x->patterns, &y->patterns) || !are_same(&x->excluded, &y->excluded))
            return false;
    }
    return a->metadata_count == b->metadata_count;
}

bool registry_may_follow(const struct registry_unit *unit, const struct registry_unit *owner)
{
    struct requirements rules = *unit->requirements;
    const struct data_user user = {unit->name, &rules, ""};

    if (rules.job.ends && has_same_metadata(&rules, owner->requirements)) /* As with "run --like". */
        rules.metadata_count = 0;
    return rules.state.sticky != STICKY_NO && rules.machine_of.count == 0 &&
           !is_self_or_sibling(&user, owner->name) && !may_want_other_machine(&user, owner);
}

bool registry_ends_binding(const struct registry *registry, const struct registry_unit *unit,
                           const struct requirements *after)
{
    if (registry_is_sticky(registry, unit->requirements))
        return !registry_is_sticky(registry, after);
    if (registry_anchor_home(registry, unit) != NULL)
        return after->has_machine_id || after->global || starts_elsewhere(after) ||
               !state_uses(&after->state, &registry_anchor_home(registry, unit)->data);
    return registry_data_of(registry, unit).binds &&
           !registry_find_data(registry, &(struct data_user){unit->name, after, unit->target}, NULL).binds;
}

const char *registry_binding_cause(const struct registry *registry, const struct registry_unit *unit)
{
    return unit->anchor != NULL || registry_data_of(registry, unit).binds ? "same data" : "MachineOf=";
}

const char *registry_absent_data(const struct registry *registry, const struct registry_unit *instance,
                                 const struct registry_revision *revision)
{
    const struct registry_home *home = registry_home_of(registry, instance);
    const struct strlist *written;

    if (home == NULL || home->since <= revision->since || registry_level(registry) < FEATURE_LEVEL_DATA)
        return NULL;
    written = &registry_requirements(instance, revision->content)->state.written;
    for (size_t i = 0; i < written->count; i++)
        if (!state_is_within_any(written->items[i], &home->data) &&
            !state_is_within_any(written->items[i], &instance->requirements->state.written))
            return written->items[i];
    return NULL;
}

char *registry_home_restore_text(const struct registry *registry, const char *unit)
{
    const struct registry_unit *saver = registry_unit(registry, "backup-data.service");
    const bool has_addon = saver != NULL && grants_may_notify(&saver->requirements->grants, "backup");

    return xasprintf("%s %s%s; without a backup, start the unit without its state: fleetctl move %s --empty",
                     has_addon ? "restore its backup: fleetctl restore --lost"
                               : "restore a backup on another machine, and run: fleetctl move",
                     unit, has_addon ? "" : " MACHINE --copied", unit);
}
