/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a copy, which comes by "apply --as". The client has given it its own units, services, data and
 * credentials. It cannot rename a URL, and does not know the values of the credentials. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "base/name_set.h"
#include "fleetd/scheduler/checks/rows.h"
#include "fleetd/scheduler/checks/shared_names.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/credentials.h"
#include "units/prefix/names.h"

/* The NAME of --as; NULL: the change brings no file of a copy. */
static const char *copy_name(const struct unit_change *change)
{
    if (!change->is_prefixed || change->directory == NULL || change->requirements == NULL)
        return NULL;
    return application_name(change->directory);
}

/* ---- DNS names ---- */

/* Whether the name was written for this copy, as api-pr-12.example.com was. */
static bool is_named_after(const struct published_url *url, const char *copy)
{
    _cleanup_(freep) char *label = xstrndup(url->name, strcspn(url->name, "."));

    return prefix_is_word_of(copy, label);
}

/* Whether one of the URLs gets the visitors of the wanted name. A wildcard leaves a copy its own names. */
static bool serves_name(const struct publish_rules *rules, const struct published_url *wanted,
                        const char *copy)
{
    for (const struct published_url *url = rules->urls; url < rules->urls + rules->count; url++) {
        const bool is_below = url->name[0] == '*' && str_has_suffix(wanted->name, url->name + 1);

        if (streq(url->name, wanted->name) || (is_below && !is_named_after(wanted, copy)))
            return true;
    }
    return false;
}

static bool has_url(const struct publish_rules *rules, const struct published_url *wanted)
{
    for (const struct published_url *url = rules->urls; url < rules->urls + rules->count; url++)
        if (published_urls_have_same_place(url, wanted))
            return true;
    return false;
}

/* Adds the name of each stored unit that has a URL, and belongs to no application or to another one. */
static void list_publishers(const struct unit_changes *changes, uint64_t set, struct name_set *ret)
{
    _cleanup_(strlist_done) struct strlist keys = {0};
    const struct registry_unit *instance;

    registry_index_add_keys(changes->registry, INDEX_ROUTES, &keys);
    for (size_t i = 0; i < keys.count; i++)
        REGISTRY_FOREACH (instance, changes->registry, INDEX_ROUTES, keys.items[i]) {
            const struct registry_unit *unit = registry_history_owner(changes->registry, instance);

            if (changes_leave_file(changes, unit) && application_after(changes, unit->name).set != set)
                name_set_add(ret, unit->name);
        }
}

static int check_url(const struct unit_changes *changes, const struct name_set *publishers, const char *copy,
                     const struct published_url *url, struct err *err)
{
    NAME_SET_FOREACH (other, publishers) {
        const struct registry_unit *unit = registry_unit(changes->registry, other->name);
        _cleanup_(freep) char *text = NULL, *who = NULL;

        if (!serves_name(&registry_wanted_requirements(unit)->publish, url, copy) &&
            !serves_name(&unit->requirements->publish, url, copy))
            continue;
        text = published_url_text(url);
        who = application_describe_unit(unit->name, application_after(changes, unit->name));
        return err_set(err, -EINVAL,
                       "with %s, the copy would get visitors of %s, which serves that name; choose a name "
                       "that begins with %s",
                       text, who, copy);
    }
    return 0;
}

/* Only a URL that is new to its unit counts, so what the user has allowed once keeps working. */
int check_copy_urls(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    const struct publish_rules *rules = &change->requirements->publish;
    _cleanup_(name_set_done) struct name_set publishers = {0};
    const char *copy = copy_name(change);
    int r = 0;

    if (copy == NULL || rules->count == 0 || !change_is_new(change))
        return 0;
    list_publishers(changes, change->set, &publishers);
    for (const struct published_url *url = rules->urls; url < rules->urls + rules->count && r == 0; url++) {
        const bool had_it =
            change->before != NULL && has_url(&registry_wanted_requirements(change->before)->publish, url);

        if (!had_it)
            r = check_url(changes, &publishers, copy, url, err);
    }
    return r;
}

/* ---- secrets ---- */

/* Adds the ID of each application that has the copy's directory, or one of its units without the prefix. */
static void list_originals(const struct unit_changes *changes, const struct unit_change *first,
                           struct name_set *ret)
{
    const char *copy = copy_name(first);
    _cleanup_(freep) char *parent = xstrndup(first->directory, (size_t)(copy - first->directory)),
                          *prefix = xasprintf("%s-", copy);
    _cleanup_(strlist_done) struct strlist ids = {0};
    char id[REGISTRY_SET_KEY_SIZE];

    if (str_has_suffix(parent, "/"))
        parent[strlen(parent) - 1] = '\0';
    registry_index_add_keys(changes->registry, INDEX_SET, &ids);
    for (size_t i = 0; i < ids.count; i++) {
        const char *directory = registry_application_directory(changes->registry, ids.items[i]);
        _cleanup_(freep) char *marks = registry_application_marks(changes->registry, ids.items[i]),
                              *stored = application_store_directory(directory ?: "", marks);

        if (directory != NULL && application_may_be_same(stored, parent, false))
            name_set_add(ret, ids.items[i]);
    }
    CHANGES_FOREACH (change, changes)
        if (change->set == first->set && str_has_prefix(change->name, prefix)) {
            registry_application_of(changes->registry, change->name + strlen(prefix), id);
            name_set_add(ret, id);
        }
    registry_set_key(first->set, id);
    name_set_remove(ret, id);
    name_set_remove(ret, "");
}

/* Adds the names of the credentials that the application's units get. */
static void list_credentials(const struct registry *registry, const char *id, struct name_set *ret)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_SET, id) {
        _cleanup_(credential_list_done) struct credential_list list = {0};

        registry_credentials_for(registry, &registry_wanted_requirements(unit)->credentials, &list);
        for (size_t i = 0; i < list.count; i++)
            name_set_add(ret, list.items[i]->name);
    }
}

/* NULL: none of 'theirs' has the value. check_same_credential() reports one that both applications name. */
static const char *find_equal(const struct registry *registry, const struct name_set *theirs,
                              const struct registry_credential *own)
{
    if (!registry_credential_is_set(own) || name_set_has(theirs, own->name))
        return NULL;
    NAME_SET_FOREACH (other, theirs)
        if (registry_credential_has_value(registry_credential(registry, other->name), own->value, own->size))
            return other->name;
    return NULL;
}

static void warn_of_equal(const struct registry *registry, const struct name_set *theirs,
                          struct unit_change *change)
{
    _cleanup_(credential_list_done) struct credential_list own = {0};
    _cleanup_(strbuf_done) struct strbuf pairs = {0};

    registry_credentials_for(registry, &change->requirements->credentials, &own);
    for (size_t i = 0; i < own.count; i++) {
        const char *equal = find_equal(registry, theirs, own.items[i]);

        if (equal != NULL)
            strbuf_addf(&pairs, "%s%s equals %s", pairs.size > 0 ? ", " : "", own.items[i]->name, equal);
    }
    if (pairs.size > 0)
        change_warn(change,
                    "the copy has secrets of its original (%s), so it can use the same databases and "
                    "accounts; if that is not meant, give it other values",
                    pairs.text);
}

/* An unchanged unit counts, too, because its credentials may have changed. A request has one copy. */
int check_copy_secrets(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    _cleanup_(name_set_done) struct name_set originals = {0}, theirs = {0};
    const struct unit_change *first = NULL;

    CHANGES_FOREACH (change, changes)
        if (first == NULL && copy_name(change) != NULL && change->requirements->credentials.count > 0)
            first = change;
    if (first == NULL)
        return 0;
    list_originals(changes, first, &originals);
    NAME_SET_FOREACH (id, &originals)
        list_credentials(changes->registry, id->name, &theirs);
    CHANGES_FOREACH (change, changes)
        if (change->set == first->set && change->requirements != NULL)
            warn_of_equal(changes->registry, &theirs, change);
    return 0;
}
