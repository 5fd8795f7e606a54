/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/homes/homes.h"

#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "raftstore/registry/state.h"

/* ---- questions ---- */

bool registry_is_sticky(const struct registry *registry, const struct requirements *requirements)
{
    if (registry->level < FEATURE_LEVEL_APPLICATIONS || requirements->global ||
        requirements->update.start_first)
        return false;
    return requirements->state.sticky == STICKY_YES || state_is_sticky_by_volume(requirements) ||
           (requirements->state.follows_setting &&
            registry_setting_number(registry, SETTING_STICKY_STATE) != 0);
}

static struct registry_home *find_in(struct registry_home *homes, const char *name)
{
    struct registry_home *home;

    HASH_FIND_STR(homes, name, home);
    return home;
}

static struct registry_home *find(const struct registry *registry, const char *name)
{
    struct registry_home *home = find_in(registry->homes, name);

    return home != NULL ? home : find_in(registry->orphan_homes, name);
}

const struct registry_home *registry_recorded_home(const struct registry *registry, const char *name)
{
    return find(registry, name);
}

const struct registry_home *registry_home_of(const struct registry *registry,
                                             const struct registry_unit *unit)
{
    return registry_is_sticky(registry, unit->requirements) ? find_in(registry->homes, unit->name) : NULL;
}

static void add_tied(struct tied_units *tied, const struct registry_unit *unit)
{
    for (size_t i = 0; i < tied->count; i++)
        if (tied->items[i] == unit)
            return;
    if (tied->count < TIED_MAX)
        tied->items[tied->count++] = unit;
}

/* A unit that runs elsewhere already is not stopped for the sticky unit that needs it. */
const struct registry_home *registry_binding(const struct registry *registry,
                                             const struct registry_unit *unit)
{
    const struct registry_home *home = registry_home_of(registry, unit);
    struct tied_units tied;

    if (home != NULL || registry->homes == NULL || unit->requirements->global)
        return home;
    tied.items[0] = unit;
    tied.count = 1;
    for (size_t i = 0; i < tied.count; i++) {
        const struct registry_unit *follower;

        REGISTRY_FOREACH (follower, registry, INDEX_NAMING, tied.items[i]->name) {
            if (follower->desired == UNIT_STATE_INACTIVE ||
                !strlist_has(&follower->requirements->machine_of, tied.items[i]->name))
                continue;
            home = registry_home_of(registry, follower);
            if (home != NULL && (unit->target[0] == '\0' || streq(unit->target, home->machine_id)))
                return home;
            if (home == NULL && registry_index_count(registry, INDEX_NAMING, follower->name) > 0)
                add_tied(&tied, follower);
        }
    }
    return NULL;
}

const char *registry_home_name(const struct registry *registry, const struct registry_home *home)
{
    const struct registry_machine *machine = registry_machine(registry, home->machine_id);
    const char *name = machine != NULL && machine->registered ? machine->hostname : home->hostname;

    return name[0] != '\0' ? name : home->machine_id;
}

const struct registry_home *registry_first_home(const struct registry *registry)
{
    return registry->homes != NULL ? registry->homes : registry->orphan_homes;
}

const struct registry_home *registry_next_home(const struct registry *registry,
                                               const struct registry_home *home)
{
    if (home->hh.next != NULL)
        return home->hh.next;
    return find_in(registry->homes, home->unit) != NULL ? registry->orphan_homes : NULL;
}

bool registry_home_lacks_use(const struct registry *registry, const struct registry_unit *unit)
{
    const struct strlist *directories = &unit->requirements->state.directories;
    const struct registry_home *home;

    if (unit->target[0] == '\0' || !registry_is_sticky(registry, unit->requirements) ||
        registry_in_handover(unit))
        return false;
    home = find_in(registry->homes, unit->name);
    for (size_t i = 0; home != NULL && i < directories->count; i++)
        if (!strlist_has(&home->directories, directories->items[i]))
            return true;
    return home == NULL;
}

/* ---- the two tables ---- */

static void home_free(struct registry_home *home)
{
    free(home->unit);
    free(home->hostname);
    strlist_done(&home->directories);
    free(home);
}

static struct registry_home *take_out(struct registry *registry, const char *name)
{
    struct registry_home *home = find_in(registry->homes, name);

    if (registry->homes != NULL && home != NULL) {
        HASH_DEL(registry->homes, home);
        return home;
    }
    home = find_in(registry->orphan_homes, name);
    if (registry->orphan_homes != NULL && home != NULL)
        HASH_DEL(registry->orphan_homes, home);
    return home;
}

static void put_in(struct registry *registry, struct registry_home *home)
{
    if (registry_unit(registry, home->unit) != NULL) {
        HASH_ADD_KEYPTR(hh, registry->homes, home->unit, strlen(home->unit), home);
        return;
    }
    HASH_ADD_KEYPTR(hh, registry->orphan_homes, home->unit, strlen(home->unit), home);
    if (HASH_COUNT(registry->orphan_homes) > ORPHAN_HOMES_MAX)
        home_free(take_out(registry, registry->orphan_homes->unit));
}

void registry_home_refile(struct registry *registry, const char *name)
{
    struct registry_home *home = take_out(registry, name);

    if (home != NULL)
        put_in(registry, home);
}

void registry_homes_clear(struct registry *registry)
{
    while (registry_first_home(registry) != NULL)
        home_free(take_out(registry, registry_first_home(registry)->unit));
}

/* ---- changes that follow from other commands ---- */

void registry_find_peers(const struct registry *registry, const struct registry_unit *unit,
                         struct tied_units *ret)
{
    ret->items[0] = unit;
    ret->count = 1;
    for (size_t i = 0; i < ret->count; i++) {
        const struct strlist *names = &ret->items[i]->requirements->machine_of;

        for (size_t j = 0; j < names->count; j++)
            if (registry_unit(registry, names->items[j]) != NULL)
                add_tied(ret, registry_unit(registry, names->items[j]));
    }
}

void registry_home_touch_peers(struct registry *registry, const struct registry_unit *unit)
{
    struct tied_units peers;

    if (registry->homes == NULL)
        return;
    registry_find_peers(registry, unit, &peers);
    for (size_t i = 1; i < peers.count; i++)
        strlist_add(&registry->changes.units, peers.items[i]->name);
}

static void note_changed(struct registry *registry, const char *name)
{
    const struct registry_unit *unit = registry_unit(registry, name);

    if (unit == NULL)
        return;
    strlist_add(&registry->changes.units, name);
    registry_home_touch_peers(registry, unit);
}

void registry_home_forget(struct registry *registry, const char *name)
{
    note_changed(registry, name);
    home_free(take_out(registry, name));
}

struct registry_home *registry_home_set(struct registry *registry, const char *name, const char *machine_id)
{
    const struct registry_machine *machine = registry_machine(registry, machine_id);
    struct registry_home *home = find(registry, name);

    if (home == NULL) {
        home = NEW0(struct registry_home);
        home->unit = xstrdup(name);
        put_in(registry, home);
    }
    registry_copy_id(home->machine_id, machine_id);
    registry_set_string(&home->hostname, machine != NULL ? machine->hostname : "");
    home->since = registry->version;
    note_changed(registry, name);
    return home;
}

void registry_home_update(struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_home *home = find_in(registry->homes, unit->name);

    if (unit->target[0] == '\0')
        return;
    if (home != NULL && !streq(home->machine_id, unit->target)) /* It was not sticky, and has moved. */
        registry_home_forget(registry, unit->name);
    else if (home == NULL && unit->desired == UNIT_STATE_LAUNCHED && !registry_in_handover(unit) &&
             registry_is_sticky(registry, unit->requirements))
        registry_home_set(registry, unit->name, unit->target);
}

void registry_home_use(struct registry *registry, const struct registry_unit *unit)
{
    struct registry_home *home;

    if (!registry_home_lacks_use(registry, unit))
        return;
    home = find(registry, unit->name);
    if (home == NULL)
        home = registry_home_set(registry, unit->name, unit->target);
    strlist_copy(&home->directories, &unit->requirements->state.directories);
    strlist_add(&registry->changes.units, unit->name);
}

void registry_home_note_run(struct registry *registry, const struct registry_unit *unit, bool has_succeeded)
{
    if (has_succeeded)
        registry_home_use(registry, unit);
    else if (registry->level >= FEATURE_LEVEL_HOME_OF_RUN && registry_home_lacks_use(registry, unit) &&
             find(registry, unit->name) == NULL)
        registry_home_set(registry, unit->name, unit->target);
}

void registry_homes_adopt(struct registry *registry)
{
    for (const struct registry_unit *unit = registry->units; unit != NULL; unit = unit->hh.next)
        if (unit->target[0] != '\0' && find(registry, unit->name) == NULL && !registry_in_handover(unit) &&
            unit->requirements->state.follows_setting && registry_is_sticky(registry, unit->requirements))
            registry_home_set(registry, unit->name, unit->target);
}

/* ---- snapshots ---- */

void registry_write_homes(const struct registry *registry, struct snapshot_writer *writer)
{
    for (const struct registry_home *home = registry_first_home(registry); home != NULL;
         home = registry_next_home(registry, home)) {
        Fleet__SnapshotHome message = FLEET__SNAPSHOT_HOME__INIT;

        message.unit = home->unit;
        message.machine_id = (char *)home->machine_id;
        message.hostname = home->hostname;
        message.directories = home->directories.items;
        message.n_directories = home->directories.count;
        message.since = home->since;
        snapshot_write(writer, &message.base);
    }
}

int registry_restore_home(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    const Fleet__SnapshotHome *message = record->home;
    struct registry_home *home;

    if (find(registry, message->unit) != NULL || strlen(message->machine_id) >= MACHINE_ID_SIZE ||
        message->n_directories > STATE_DIRECTORIES_MAX)
        return err_set(err, -EBADMSG, "the snapshot has an invalid home of a unit");
    home = NEW0(struct registry_home);
    home->unit = xstrdup(message->unit);
    registry_copy_id(home->machine_id, message->machine_id);
    home->hostname = xstrdup(message->hostname);
    home->since = message->since;
    for (size_t i = 0; i < message->n_directories; i++)
        strlist_add(&home->directories, message->directories[i]);
    put_in(registry, home);
    return 0;
}
