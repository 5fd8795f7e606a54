/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the units that a directory takes from another application, because both have the same name for them.
 */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/scheduler/checks/rows.h"
#include "fleetd/scheduler/checks/shared_names.h"
#include "raftstore/registry/applications.h"

#define RENAME_ADVICE "give this directory's units, services and data names of their own"

static bool is_taken_over(const struct unit_change *change)
{
    return change->is_from_copy || (change->set != 0 && change->before != NULL && change->before->set != 0 &&
                                    change->before->set != change->set);
}

static const struct requirements *former_of(const struct unit_change *change)
{
    return registry_requirements(change->before, registry_wanted_content(change->before));
}

/* The unit's URLs: those of its newest file, or else of a revision that its rollout has not replaced yet. */
static const struct publish_rules *former_urls(const struct unit_changes *changes,
                                               const struct unit_change *change)
{
    const struct publish_rules *rules = &former_of(change)->publish;
    const struct registry_unit *unit;

    for (size_t i = 0; rules->count == 0 &&
                       (unit = registry_rollout_instance(changes->registry, change->before, i)) != NULL;
         i++)
        rules = &unit->requirements->publish;
    return rules;
}

static bool keeps_a_url(const struct unit_changes *changes, const struct unit_change *change)
{
    const struct publish_rules *before = former_urls(changes, change),
                               *after = &change->requirements->publish;

    for (size_t i = 0; i < before->count; i++)
        for (size_t j = 0; j < after->count; j++)
            if (published_urls_have_same_place(&before->urls[i], &after->urls[j]))
                return true;
    return false;
}

/* Whether the directory is the former application under a new name: it keeps a URL, or most files. A
 * directory that has units of its own instead of some of the application's is an edited copy of it. */
static bool is_renamed(const struct unit_changes *changes, const struct unit_change *taken)
{
    size_t changed = 0, unchanged = 0, shared = 0;
    char id[REGISTRY_SET_KEY_SIZE];

    CHANGES_FOREACH (change, changes) {
        const bool is_shared = change->before != NULL && change->before->set == taken->before->set;

        if (change->set != taken->set || change->requirements == NULL)
            continue;
        if (is_shared && keeps_a_url(changes, change))
            return true;
        shared += is_shared;
        changed += change_is_new(change);
        unchanged += !change_is_new(change);
    }
    registry_set_key(taken->before->set, id);
    if (shared < changed + unchanged && shared < registry_index_count(changes->registry, INDEX_SET, id) &&
        (taken->directory == NULL || taken->before->directory == NULL ||
         !application_may_be_same(taken->before->directory, taken->directory, taken->is_prefixed)))
        return false;
    return unchanged > changed;
}

/* A unit of the application 'set' that publishes one of the file's services; NULL: there is none. */
static const struct name_user *find_publisher(struct unit_changes *changes, const char *unit,
                                              const struct requirements *requirements, uint64_t set)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    shared_names_add(changes, NAME_SERVICE, unit, requirements, &names);
    for (size_t i = 0; i < names.count; i++) {
        const struct name_users *users = shared_name_users(changes, NAME_SERVICE, names.items[i]);

        for (const struct name_user *user = users->items; user < users->items + users->count; user++)
            if (user->application.set == set &&
                shared_name_is_published(user->unit, user->requirements, names.items[i]))
                return user;
    }
    return NULL;
}

/* The publisher whose visitors would reach the wrong application: the new file stays in a service of the
 * former one, or the old processes serve the new one's URL until the rollout has ended. NULL: there is none.
 */
static const struct name_user *find_misled(struct unit_changes *changes, struct unit_change *change)
{
    return find_publisher(changes, change->name, change_first_instance(change), change->before->set)
               ?: find_publisher(changes, change->name, former_of(change), change->set)
               ?: find_publisher(changes, change->name, change->before->requirements, change->set);
}

/* Refuses that a unit with a usual name, such as web or db, takes the URL or the data of another application.
 */
int check_takeover(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    _cleanup_(strlist_done) struct strlist data = {0};
    _cleanup_(freep) char *who = NULL, *what = NULL;
    const struct name_user *publisher;
    const struct registry_unit *first;

    if (!is_taken_over(change))
        return 0;
    who = application_describe_unit(change->name,
                                    (struct application){change->before->set, change->before->directory});
    if (former_urls(changes, change)->count > 0 && !keeps_a_url(changes, change)) {
        what = published_url_text(&former_urls(changes, change)->urls[0]);
        return err_set(err, -EINVAL, "it would replace %s, which serves %s; " RENAME_ADVICE, who, what);
    }
    if (change->is_from_copy)
        return 0;
    publisher = change_is_new(change) ? find_misled(changes, change) : NULL;
    if (publisher != NULL && !is_renamed(changes, change)) {
        what = published_url_text(&publisher->requirements->publish.urls[0]);
        return err_set(
            err, -EINVAL,
            "it would replace %s, so the visitors of %s would reach both applications; " RENAME_ADVICE, who,
            what);
    }
    first = registry_rollout_instance(changes->registry, change->before, 0) ?: change->before;
    shared_names_add(changes, NAME_DATA, first->name, first->requirements, &data);
    shared_names_add(changes, NAME_DATA, change->name, former_of(change), &data);
    /* A file without data neither writes the former data, nor gets the records of its clients. */
    if (data.count == 0 || change_first_instance(change)->state.written.count == 0 ||
        is_renamed(changes, change))
        return 0;
    what = state_describe_data(data.items[0]);
    return err_set(err, -EINVAL, "it would replace %s, which has its data in %s; " RENAME_ADVICE, who, what);
}
