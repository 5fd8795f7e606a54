/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/homes/homes.h"

#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/state.h"

/* ---- questions ---- */

static struct registry_home *find_in(struct registry_home *homes, const char *name)
{
    struct registry_home *home;

    HASH_FIND_STR(homes, name, home);
    return home;
}

static struct registry_home *find(const struct registry *registry, const char *name)
{
    return (struct registry_home *)registry_recorded_home(registry, name);
}

/* A unit that runs elsewhere already is not stopped for the data of another one. */
static const struct registry_home *home_with_data(const struct registry *registry,
                                                  const struct registry_unit *unit)
{
    const struct registry_home *own = registry_home_of(registry, unit);
    struct data_place place;

    if (own != NULL)
        return own;
    place = registry_data_of(registry, unit);
    return place.binds && (unit->target[0] == '\0' || streq(unit->target, place.home->machine_id))
               ? place.home
               : registry_anchor_home(registry, unit);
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
    const struct registry_home *home = home_with_data(registry, unit);
    struct tied_units tied;

    if (home != NULL || registry_first_home(registry) == NULL || unit->requirements->global)
        return home;
    tied.items[0] = unit;
    tied.count = 1;
    for (size_t i = 0; i < tied.count; i++) {
        const struct registry_unit *follower;

        REGISTRY_FOREACH (follower, registry, INDEX_NAMING, tied.items[i]->name) {
            if (follower->desired == UNIT_STATE_INACTIVE ||
                !strlist_has(&follower->requirements->machine_of, tied.items[i]->name))
                continue;
            home = home_with_data(registry, follower);
            if (home != NULL && (unit->target[0] == '\0' || streq(unit->target, home->machine_id)))
                return home;
            if (home == NULL && registry_index_count(registry, INDEX_NAMING, follower->name) > 0)
                add_tied(&tied, follower);
        }
    }
    return NULL;
}

enum rival_cause registry_restore_cause(const struct registry *registry, const struct registry_home *home,
                                        const char *rival_id)
{
    if (streq(rival_id, home->machine_id))
        return RIVAL_DATA_LEFT;
    return home->stage != HOME_USED || home->since > registry->lost_since ? RIVAL_USED_BEFORE
                                                                          : RIVAL_USED_SINCE;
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

/* The state directories that all hosts of this feature level see in the unit. Borrowed. */
static struct strlist known_directories(const struct registry *registry, const struct registry_unit *unit)
{
    struct strlist list = unit->requirements->state.directories;

    list.count -= registry->level < FEATURE_LEVEL_DATA ? unit->requirements->state.argument_count : 0;
    return list;
}

bool registry_home_lacks_use(const struct registry *registry, const struct registry_unit *unit)
{
    const struct strlist directories = known_directories(registry, unit);
    const struct registry_home *home;

    if (unit->target[0] == '\0' || !registry_is_sticky(registry, unit->requirements) ||
        registry_in_handover(unit))
        return false;
    home = find_in(registry->homes, unit->name);
    for (size_t i = 0; home != NULL && i < directories.count; i++)
        if (!strlist_has(&home->directories, directories.items[i]))
            return true;
    return home == NULL;
}

/* ---- the two tables ---- */

static void home_free(struct registry *registry, struct registry_home *home)
{
    registry_data_remove(registry, home, &home->data);
    strlist_done(&home->data);
    free(home->unit);
    free(home->hostname);
    free(home->left_by);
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
        registry_home_forget(registry, registry->orphan_homes->unit);
}

void registry_home_note_destroy(struct registry *registry, const struct registry_unit *unit)
{
    struct registry_home *home = find_in(registry->homes, unit->name);

    if (home == NULL || registry->level < FEATURE_LEVEL_LEFT_DATA)
        return;
    free(home->left_by);
    home->left_by = xstrdup(registry_application_member(registry, unit->name)->directory);
}

void registry_home_refile(struct registry *registry, const char *name)
{
    struct registry_home *home = take_out(registry, name);

    if (home != NULL && home->stage == HOME_EMPTY)
        home_free(registry, home);
    else if (home != NULL)
        put_in(registry, home);
}

void registry_homes_clear(struct registry *registry)
{
    while (registry_first_home(registry) != NULL)
        home_free(registry, take_out(registry, registry_first_home(registry)->unit));
    name_map_done(&registry->lost_uses, NULL);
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

static void touch_tied(struct registry *registry, const struct registry_unit *unit, size_t first)
{
    struct tied_units peers;

    registry_find_peers(registry, unit, &peers);
    for (size_t i = first; i < peers.count; i++)
        strlist_add(&registry->changes.units, peers.items[i]->name);
}

/* The replicas of one template do not bind each other. */
static void touch_data_users(struct registry *registry, const char *name)
{
    const struct registry_home *home = find(registry, name);
    const size_t prefix = strcspn(name, "@") + 1;
    const struct registry_unit *user;

    REGISTRY_FOREACH (user, registry, INDEX_ANCHORED, name)
        touch_tied(registry, user, 0);
    for (size_t i = 0; home != NULL && i < home->data.count; i++) {
        struct ordered_cursor at = registry_index_seek(registry, INDEX_DATA, home->data.items[i], "");

        while ((user = ordered_next_pointer(&at)) != NULL) {
            if (strncmp(user->name, name, prefix) != 0) {
                if (registry_home_of(registry, user) == NULL)
                    touch_tied(registry, user, 0);
            } else if (name[prefix - 1] == '@') {
                _cleanup_(freep) char *after = xasprintf("%.*s%c", (int)prefix - 1, name, '@' + 1);

                at = registry_index_seek(registry, INDEX_DATA, home->data.items[i], after);
            }
        }
    }
}

void registry_home_touch_peers(struct registry *registry, const struct registry_unit *unit)
{
    if (registry_first_home(registry) == NULL)
        return;
    touch_tied(registry, unit, 1);
    touch_data_users(registry, unit->name);
}

void registry_home_changed(struct registry *registry, const char *name)
{
    const struct registry_unit *unit = registry_unit(registry, name);

    if (unit != NULL)
        touch_tied(registry, unit, 0);
    touch_data_users(registry, name);
}

/* The same, if the directories that these units must find have changed. */
static void directories_changed(struct registry *registry, const char *name)
{
    struct registry_changes *changes = &registry->changes;
    const size_t before = changes->units.count;

    registry_home_changed(registry, name);
    for (size_t i = before; i < changes->units.count; i++)
        strlist_add(&changes->state_users, changes->units.items[i]);
}

static void note_departure(struct registry *registry, const struct registry_home *home)
{
    strlist_add(&registry->changes.left_homes, home->machine_id);
    strlist_add(&registry->changes.left_homes, home->unit);
}

void registry_home_forget(struct registry *registry, const char *name)
{
    note_departure(registry, find(registry, name));
    directories_changed(registry, name);
    home_free(registry, take_out(registry, name));
}

void registry_home_supersede(struct registry *registry, const struct registry_home *home)
{
    _cleanup_(strlist_done) struct strlist owners = {0};

    for (size_t i = 0; i < home->data.count; i++) {
        strlist_copy(&owners, registry_data_owners(registry, home->data.items[i]));
        for (size_t j = 0; j < owners.count; j++) {
            struct registry_home *orphan = find_in(registry->orphan_homes, owners.items[j]);

            if (orphan == NULL || orphan == home || !streq(orphan->machine_id, home->machine_id))
                continue;
            registry_data_remove(registry, orphan,
                                 &(struct strlist){.items = &home->data.items[i], .count = 1});
            strlist_remove(&orphan->directories, home->data.items[i]);
            if (orphan->data.count == 0)
                registry_home_forget(registry, owners.items[j]);
        }
    }
}

void registry_home_set_rival(const struct registry *registry, struct registry_home *home,
                             const char *rival_id, enum rival_cause cause)
{
    registry_copy_id(home->rival_id, rival_id);
    home->rival_cause = registry->level >= FEATURE_LEVEL_WRITERS ? cause : RIVAL_NONE;
}

/* Adds the data of the unit's revision to its home, with all that is known of that data on this machine. */
static void take_data(struct registry *registry, struct registry_home *home, const struct registry_unit *unit)
{
    const struct data_user user = {unit->name, unit->requirements, home->machine_id};
    const size_t before = home->data.count;

    if (registry->level < FEATURE_LEVEL_DATA)
        return;
    registry_data_add(registry, home, &unit->requirements->state.written);
    for (size_t i = before; i < home->data.count; i++) {
        const char *name = home->data.items[i];
        const struct registry_home *other = registry_find_data(registry, &user, name).home;

        if (other == NULL || !streq(other->machine_id, home->machine_id))
            continue;
        if (other->stage == HOME_USED || registry_unit(registry, other->unit) == NULL)
            home->stage = HOME_USED;
        home->backup_version = home->backup_version ?: other->backup_version;
        if (other->rival_id[0] != '\0')
            registry_home_set_rival(registry, home, other->rival_id, other->rival_cause);
        if (strlist_has(&other->directories, name) && !strlist_has(&home->directories, name) &&
            home->directories.count < STATE_DIRECTORIES_MAX)
            strlist_add(&home->directories, name);
    }
}

struct registry_home *registry_home_set(struct registry *registry, const char *name, const char *machine_id)
{
    const struct registry_machine *machine = registry_machine(registry, machine_id);
    const struct registry_unit *unit = registry_unit(registry, name);
    struct registry_home *home = find(registry, name);
    const bool has_just_come = home == NULL && unit != NULL && unit->token == registry->version;
    _cleanup_(strlist_done) struct strlist data = {0};

    if (home == NULL) {
        home = NEW0(struct registry_home);
        if (registry->level >= FEATURE_LEVEL_DATA && has_just_come)
            home->stage = HOME_NEW;
        home->unit = xstrdup(name);
        put_in(registry, home);
    } else if (!streq(home->machine_id, machine_id)) {
        note_departure(registry, home);
    }
    home->is_by_placement = has_just_come && registry->level >= FEATURE_LEVEL_POINTS;
    registry_copy_id(home->machine_id, machine_id);
    registry_set_string(&home->hostname, machine != NULL ? machine->hostname : "");
    strlist_copy(&data, &home->data);
    registry_data_remove(registry, home, &data); /* The owners of data are sorted by 'since'. */
    home->since = registry->version;
    registry_data_add(registry, home, &data);
    if (unit != NULL)
        take_data(registry, home, unit);
    registry_home_changed(registry, name);
    return home;
}

void registry_home_update(struct registry *registry, const struct registry_unit *unit)
{
    struct registry_home *home = find_in(registry->homes, unit->name);

    if (unit->target[0] == '\0')
        return;
    if (home != NULL && !streq(home->machine_id, unit->target)) { /* It was not bound, and has moved. */
        registry_home_forget(registry, unit->name);
        home = NULL;
        if (registry->level < FEATURE_LEVEL_DATA)
            return;
    }
    if (registry_in_handover(unit) || !registry_is_sticky(registry, unit->requirements))
        return;
    if (home != NULL)
        take_data(registry, home, unit);
    else if (unit->desired == UNIT_STATE_LAUNCHED)
        registry_home_set(registry, unit->name, unit->target);
}

void registry_home_use(struct registry *registry, const struct registry_unit *unit)
{
    const struct strlist directories = known_directories(registry, unit);
    struct registry_home *home;

    if (!registry_home_lacks_use(registry, unit))
        return;
    home = find(registry, unit->name);
    if (home == NULL)
        home = registry_home_set(registry, unit->name, unit->target);
    strlist_copy(&home->directories, &directories);
    home->stage = HOME_USED;
    directories_changed(registry, unit->name);
}

void registry_home_note_run(struct registry *registry, const struct registry_unit *unit,
                            const struct registry_run *run)
{
    struct registry_home *home = find(registry, unit->name);

    if (home != NULL && home->stage != HOME_USED && (run->result != RUN_FAILED || run->exit_status != 0)) {
        home->stage = HOME_USED;
        registry_home_changed(registry, unit->name);
    }
    if (run->result == RUN_SUCCEEDED)
        registry_home_use(registry, unit);
    else if (registry->level >= FEATURE_LEVEL_HOME_OF_RUN && registry_home_lacks_use(registry, unit) &&
             home == NULL)
        registry_home_set(registry, unit->name, unit->target);
}

void registry_homes_note_boot(struct registry *registry, const char *machine_id)
{
    const bool may_await_data = registry->lost_since != 0 && registry->level >= FEATURE_LEVEL_LASTING_DOUBTS;
    const struct registry_unit *unit;

    if (registry->level < FEATURE_LEVEL_NEW_HOMES)
        return;
    REGISTRY_FOREACH (unit, registry, INDEX_ON_MACHINE, machine_id) {
        struct registry_home *home = find(registry, unit->name);

        if (unit->lease_deferred_at != 0 && streq(unit->target, machine_id) &&
            registry_first_previous(unit) == NULL) {
            ((struct registry_unit *)registry_unit(registry, unit->name))->lease_deferred_at = 0;
            strlist_add(&registry->changes.units, unit->name); /* It restarts, so it gets its lease. */
            registry->has_new_files = true;
        }
        if (home != NULL && home->stage != HOME_USED && streq(home->machine_id, machine_id)) {
            home->stage = may_await_data ? HOME_BOOTED : HOME_USED;
            registry_home_changed(registry, unit->name);
        }
    }
}

/* The home on another machine that is known to have data of the unit, while 'own' is not; or NULL. A newer
 * 'own' stands if a user may have chosen it. */
static const struct registry_home *find_proven(const struct registry *registry,
                                               const struct registry_unit *unit,
                                               const struct registry_home *own)
{
    const struct data_user user = {unit->name, unit->requirements, own->machine_id};

    for (size_t i = 0; i < own->data.count && own->directories.count == 0; i++) {
        const struct data_place place = registry_find_data(registry, &user, own->data.items[i]);

        if (place.binds && !streq(place.home->machine_id, own->machine_id) &&
            strlist_has(&place.home->directories, own->data.items[i]) &&
            (own->stage == HOME_NEW || own->is_by_placement || own->since < place.home->since))
            return place.home;
    }
    return NULL;
}

void registry_homes_doubt_unproven(struct registry *registry, size_t first)
{
    if (registry->level < FEATURE_LEVEL_DOUBTED_HOMES || registry->homes == NULL)
        return;
    for (size_t i = first, count = registry->changes.units.count; i < count; i++) {
        struct registry_home *home = find_in(registry->homes, registry->changes.units.items[i]);
        const struct registry_unit *unit = home != NULL ? registry_unit(registry, home->unit) : NULL;
        const struct registry_home *proven;

        if (unit == NULL || unit->target[0] != '\0' || unit->desired == UNIT_STATE_INACTIVE ||
            home->rival_id[0] != '\0' || registry_home_of(registry, unit) == NULL)
            continue;
        proven = find_proven(registry, unit, home);
        if (proven == NULL)
            continue;
        registry_home_set_rival(registry, home, proven->machine_id, RIVAL_PROVEN);
        registry_home_changed(registry, home->unit);
    }
}

void registry_homes_name_data(struct registry *registry)
{
    const struct registry_unit *unit;

    for (struct registry_home *home = registry->orphan_homes; home != NULL; home = home->hh.next)
        registry_data_add(registry, home, &home->directories);
    REGISTRY_FOREACH (unit, registry, INDEX_ALL, "") {
        struct registry_home *home = find(registry, unit->name);

        if (home != NULL)
            registry_data_add(registry, home, &unit->requirements->state.written);
        else if (unit->requirements->state.has_argument_volume && registry_home_lacks_use(registry, unit))
            registry_home_set(registry, unit->name, unit->target);
    }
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
        message.data = home->data.items;
        message.n_data = home->data.count;
        message.stage = home->stage;
        message.is_by_placement = home->is_by_placement;
        message.backup_version = home->backup_version;
        message.rival_id = (char *)home->rival_id;
        message.rival_cause = home->rival_cause;
        message.left_by = home->left_by ?: message.left_by;
        snapshot_write(writer, &message.base);
    }
}

int registry_restore_home(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    const Fleet__SnapshotHome *message = record->home;
    struct registry_home *home;

    if (find(registry, message->unit) != NULL || strlen(message->machine_id) >= MACHINE_ID_SIZE ||
        message->n_directories > STATE_DIRECTORIES_MAX || message->stage > HOME_BOOTED ||
        strlen(message->rival_id) >= MACHINE_ID_SIZE || message->rival_cause >= RIVAL_CAUSE_COUNT)
        return err_set(err, -EBADMSG, "the snapshot has an invalid home of a unit");
    home = NEW0(struct registry_home);
    home->unit = xstrdup(message->unit);
    registry_copy_id(home->machine_id, message->machine_id);
    home->hostname = xstrdup(message->hostname);
    home->left_by = message->left_by[0] != '\0' ? xstrdup(message->left_by) : NULL;
    home->since = message->since;
    home->stage = (enum home_stage)message->stage;
    home->is_by_placement = message->is_by_placement;
    home->backup_version = message->backup_version;
    registry_copy_id(home->rival_id, message->rival_id);
    home->rival_cause = (enum rival_cause)message->rival_cause;
    registry_data_add(registry, home, &(struct strlist){.items = message->data, .count = message->n_data});
    for (size_t i = 0; i < message->n_directories; i++)
        strlist_add(&home->directories, message->directories[i]);
    put_in(registry, home);
    return 0;
}
