/* SPDX-License-Identifier: Apache-2.0 */
/* The checks of RollbackWithState= (raftstore/registry/restore_points/points.h). The first one also decides
 * which changes wait for a restore point. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/name_set.h"
#include "fleetd/scheduler/checks/rows.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/legacy.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/restore_points/points.h"

static uint64_t set_before(const struct unit_change *change)
{
    return change->before != NULL ? change->before->set : 0;
}

static uint64_t set_after(const struct unit_change *change)
{
    return change->set ?: set_before(change);
}

/* The ID that the change's application has before the request; 0: the application is new. */
static uint64_t stored_set(const struct unit_changes *changes, const struct unit_change *change)
{
    char id[REGISTRY_SET_KEY_SIZE];

    if (change->before != NULL || change->set == 0)
        return set_before(change);
    CHANGES_FOREACH (other, changes)
        if (set_after(other) == change->set && set_before(other) != 0)
            return set_before(other);
    registry_set_key(change->set, id);
    return registry_index_count(changes->registry, INDEX_SET, id) > 0 ? change->set : 0;
}

/* A change that starts and restarts nothing migrates nothing, and a new application has no data yet. */
static bool asks_for_point(const struct unit_changes *changes, const struct unit_change *change)
{
    const struct registry_unit *before = change->before;
    const bool launches = change->desired == FLEET__DESIRED_STATE__DESIRED_LAUNCHED;

    if (change->requirements == NULL || !change->requirements->point.is_wanted)
        return false;
    if (before == NULL)
        return launches && !change->is_from_template && stored_set(changes, change) != 0;
    if (registry_history_owner(changes->registry, before) != before)
        return false;
    if (change_is_new(change))
        return registry_needs_restart(changes->registry, before, change->text, change->text_size);
    return change->applies && launches && registry_wanted_state(before) == UNIT_STATE_INACTIVE &&
           registry_was_rejected(changes->registry, before);
}

/* ---- a new point ---- */

/* The units of the application, with the files that they will have. The stored ones may have another ID. */
struct member {
    const char *name;
    const struct requirements *requirements;
    struct unit_change *change; /* NULL: the request brings no file. */
    const struct registry_unit *stored;
};

struct members {
    struct member *items;
    size_t count, capacity;
};

static void members_done(struct members *members)
{
    free(members->items);
}

static struct members list_members(const struct unit_changes *changes, const struct unit_change *first)
{
    struct members members = {0};
    const struct registry_unit *unit;
    char id[REGISTRY_SET_KEY_SIZE];

    CHANGES_FOREACH (change, changes) {
        if (change->requirements == NULL || set_after(change) != set_after(first))
            continue;
        GROW(members.items, members.capacity, members.count + 1);
        members.items[members.count++] =
            (struct member){change->name, change->requirements, change, change->before};
    }
    registry_set_key(stored_set(changes, first), id);
    REGISTRY_FOREACH (unit, changes->registry, INDEX_SET, id) {
        if (!changes_leave_file(changes, unit))
            continue;
        GROW(members.items, members.capacity, members.count + 1);
        members.items[members.count++] =
            (struct member){unit->name, registry_wanted_requirements(unit), NULL, unit};
    }
    return members;
}

static void list_excluded(const struct members *members, struct strlist *ret)
{
    for (const struct member *member = members->items; member < members->items + members->count; member++)
        for (size_t i = 0; i < member->requirements->point.excluded.count; i++)
            strlist_add(ret, member->requirements->point.excluded.items[i]);
}

/* A pause by hand, or for a canary. Another file ends it. */
static bool awaits_user(const struct member *member)
{
    const struct registry_revision *rollout =
        member->stored != NULL ? registry_rollout(member->stored) : NULL;

    return rollout != NULL && rollout->state == ROLLOUT_PAUSED && !rollout_is_paused_by_fault(rollout) &&
           (member->change == NULL || !change_is_new(member->change));
}

static int check_possible(const struct unit_changes *changes, const struct unit_change *change,
                          struct err *err)
{
    _cleanup_(members_done) struct members members = list_members(changes, change);
    _cleanup_(strlist_done) struct strlist excluded = {0};
    const uint64_t set = stored_set(changes, change);

    if (set_after(change) == 0 || changes->way != WAY_POST)
        return err_set(err, -EINVAL, "only fleetctl apply and fleetctl release update an application");
    for (const struct member *member = members.items; member < members.items + members.count; member++)
        if (awaits_user(member))
            return err_set(
                err, -EBUSY,
                "the rollout of %s is paused, and the stop would complete it: run fleetctl resume %s, or "
                "fleetctl rollback %s",
                member->name, member->name, member->name);
    list_excluded(&members, &excluded);
    return set != 0 ? point_check_data(changes->registry, set, &excluded, err) : 0;
}

static void mark_application(struct unit_changes *changes, struct unit_change *first)
{
    const uint64_t set = stored_set(changes, first);

    first->begins_point = true;
    CHANGES_FOREACH (change, changes)
        if (set_after(change) == set_after(first) || (change->destroy && set_before(change) == set))
            change->awaits_point = true;
}

int check_restore_point(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    int result = 0;

    CHANGES_FOREACH (change, changes)
        change->begins_point = change->awaits_point = false;
    CHANGES_FOREACH (change, changes) {
        struct err why = {0};

        if (change->awaits_point || !asks_for_point(changes, change))
            continue;
        if (check_possible(changes, change, &why) == 0) {
            mark_application(changes, change);
        } else if (result == 0) {
            *culprit = change;
            result = err_set(err, -EBUSY,
                             "there can be no restore point (RollbackWithState=), so the data could not "
                             "return after a failure: %s",
                             why.text);
        }
    }
    return result;
}

/* ---- what it does not cover ---- */

static int check_member(const struct unit_changes *changes, const struct unit_change *first,
                        const struct member *member, struct err *err)
{
    _cleanup_(unit_file_freep) struct unit_file *stored =
        member->change == NULL ? registry_content_parse(registry_wanted_content(member->stored)) : NULL;
    const struct requirements *r = member->requirements;

    if (point_check_ports(changes->registry, member->name, r, stored ?: change_file(member->change), err) <
            0 ||
        point_check_clients(changes->registry, set_before(first) ?: set_after(first), member->name, r, err) <
            0)
        return -EBUSY;
    return publish_own_count(&r->publish) > 0 ? point_check_proxies(changes->registry, err) : 0;
}

/* A unit of another application that offers the service, and has data; NULL: there is none. */
static const struct registry_unit *find_foreign_keeper(const struct unit_changes *changes,
                                                       const struct unit_change *first, const char *service)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, changes->registry, INDEX_ANNOUNCING, service) {
        const struct registry_unit *member = registry_application_member(changes->registry, unit->name);
        const struct unit_change *change = changes_find(changes, member->name);

        if ((change != NULL ? set_after(change) == set_after(first) || change->destroy
                            : member->set != 0 && member->set == set_before(first)))
            continue;
        /* The add-on postgres offers its databases through a proxy. */
        if (registry_is_sticky(changes->registry, unit->requirements) ||
            unit->requirements->addon.name != NULL)
            return unit;
    }
    return NULL;
}

static void warn_of_foreign_data(const struct unit_changes *changes, struct unit_change *first,
                                 const struct member *member)
{
    const struct strlist *needs = &member->requirements->service.known;

    for (size_t i = 0; i < needs->count; i++) {
        const struct registry_unit *keeper = find_foreign_keeper(changes, first, needs->items[i]);

        if (keeper != NULL)
            change_warn(
                first,
                "the restore point (RollbackWithState=) does not cover the data behind the service %s, "
                "because %s belongs to another application: a migration there does not return",
                needs->items[i], keeper->name);
    }
}

/* The next update would be refused. */
static void warn_of_host_data(const struct unit_changes *changes, struct unit_change *first,
                              const struct member *member, const struct strlist *excluded)
{
    const struct state_rules *state = &member->requirements->state;

    for (size_t i = 0;
         i < state->written.count && registry_is_sticky(changes->registry, member->requirements); i++)
        if (!state_is_within_any(state->written.items[i], &state->directories) &&
            !point_words_exclude(excluded, member->name, state->written.items[i]))
            change_warn(
                first,
                "a restore point (RollbackWithState=) cannot copy %s of %s: use a named volume, or leave "
                "it out with RollbackExclude=",
                state->written.items[i], member->name);
}

static bool excludes_any(const struct members *members, const char *word)
{
    for (const struct member *member = members->items; member < members->items + members->count; member++) {
        const struct state_rules *state =
            &(member->change != NULL ? change_first_instance(member->change) : member->requirements)->state;

        for (size_t i = 0; i < state->written.count; i++)
            if (point_word_excludes(word, member->name, state->written.items[i]))
                return true;
        if (state->has_unnamed && point_word_excludes(word, member->name, ""))
            return true;
    }
    return false;
}

static void warn_of_idle_words(struct unit_change *first, const struct members *members,
                               const struct member *member)
{
    const struct strlist *words = &member->requirements->point.excluded;

    for (size_t i = 0; i < words->count; i++)
        if (!excludes_any(members, words->items[i]))
            change_warn(first, "RollbackExclude=%s of %s matches no data of the application", words->items[i],
                        member->name);
}

/* Its visitors come by a way that fleet has not made, and that way counts only if it is declared. */
static void warn_of_unknown_clients(struct unit_change *first, const struct members *members)
{
    const struct member *server = NULL;

    for (const struct member *member = members->items; member < members->items + members->count; member++) {
        if (publish_own_count(&member->requirements->publish) > 0)
            return;
        if (server == NULL && service_is_offered(&member->requirements->service))
            server = member;
    }
    if (server != NULL)
        change_warn(
            first,
            "the application has no Publish=, so a failed update returns (RollbackWithState=) as if it "
            "had no visitors: if a proxy or tunnel of your own leads to %s, run it as a unit with "
            "Needs=, or use Publish=",
            server->name);
}

static void warn_of_application(const struct unit_changes *changes, struct unit_change *first)
{
    _cleanup_(members_done) struct members members = list_members(changes, first);
    _cleanup_(strlist_done) struct strlist excluded = {0};
    struct err why = {0};

    for (const struct member *member = members.items; member < members.items + members.count; member++) {
        if (why.text[0] == '\0' && check_member(changes, first, member, &why) < 0)
            change_warn(first,
                        "a failed update will not return by itself (RollbackWithState=), because it may have "
                        "acknowledged writes: %s",
                        why.text);
        warn_of_foreign_data(changes, first, member);
    }
    if (why.text[0] == '\0' && (first->before == NULL || !first->before->requirements->point.is_wanted))
        warn_of_unknown_clients(first, &members);
    list_excluded(&members, &excluded);
    for (const struct member *member = members.items; member < members.items + members.count; member++) {
        warn_of_host_data(changes, first, member, &excluded);
        warn_of_idle_words(first, &members, member);
    }
}

/* The author of a file learns this when the option arrives, and again with each update. */
int check_point_reach(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    _cleanup_(name_set_done) struct name_set warned = {0};

    CHANGES_FOREACH (change, changes) {
        char id[REGISTRY_SET_KEY_SIZE];

        if (!change_is_new(change) || !change->requirements->point.is_wanted || set_after(change) == 0)
            continue;
        registry_set_key(set_after(change), id);
        if (name_set_add(&warned, id))
            warn_of_application(changes, change);
    }
    return 0;
}

/* ---- an existing point ---- */

int check_open_point(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct registry_point *point = registry_open_point_of(changes->registry, change->name)
                                             ?: registry_open_point(changes->registry, change->set);
    const char *name = point != NULL ? point_application_name(changes->registry, point->set) : NULL;

    if (point == NULL)
        return 0;
    if (change_is_new(change) ||
        (change->before != NULL &&
         point_forbids_keeping(changes->registry, point, change->before, change->requirements != NULL,
                               change->desired, change->scales ? change->replicas : 0)))
        return err_set(err, -EBUSY, POINT_IS_BUSY, name, name);
    return 0;
}

/* After a healthy release, the user may know that it has migrated nothing. After the end of the restore
 * point, the data cannot return, so a user may choose the old revision in any case. */
int check_migrated_data(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct registry_point *point;
    struct err why = {0};

    if (change->back_to == NULL || changes->returns_data)
        return 0;
    point = registry_crossed_point(changes->registry, change->before, change->back_to);
    if (point != NULL)
        (void)err_set(
            &why, -EBUSY,
            "revision %u would run on data that release %u may have migrated; to take the data back, "
            "too, run: fleetctl rollback --with-state %s/",
            change->back_to->number, point->release, point_application_name(changes->registry, point->set));
    else if (registry_precedes_migration(changes->registry, change->before, change->back_to))
        (void)err_set(&why, -EBUSY,
                      "revision %u would run on data that a later release may have migrated, and the restore "
                      "point has ended",
                      change->back_to->number);
    else if (registry_was_taken_back(changes->registry, change->before, change->back_to))
        (void)err_set(&why, -EBUSY,
                      "revision %u was rolled back with its data, and may migrate that data again",
                      change->back_to->number);
    else
        return 0;
    if (changes->way == WAY_AUTOMATIC || (point != NULL && point->outcome == POINT_FAILED))
        return err_set(err, -EBUSY, "%s", why.text);
    change_warn(change, "%s", why.text);
    return 0;
}
