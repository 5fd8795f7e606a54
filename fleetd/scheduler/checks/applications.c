/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that an application keeps its visitors and its data: no unit of another application joins its
 * services or writes its data by accident. docs/design/rollouts.md lists the names that applications can
 * share. */
#include <config.h>

#include <ctype.h>
#include <errno.h>

#include "base/alloc.h"
#include "fleetd/scheduler/checks/rows.h"
#include "fleetd/scheduler/checks/shared_names.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/homes/data.h"
#include "units/name.h"

/* The names that the check looks at: those that are new to the unit, or all of a stored one. */
static void find_names(struct unit_changes *changes, enum name_kind kind, struct unit_change *change,
                       struct strlist *ret)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    if (changes->way == WAY_STORED || change_is_new(change))
        shared_names_add(changes, kind, change->name, change_first_instance(change), &names);
    for (size_t i = 0; i < names.count; i++)
        if (changes->way == WAY_STORED || !shared_name_was_used(changes, kind, change, names.items[i]))
            strlist_add(ret, names.items[i]);
}

/* ---- services ---- */

/* A unit of the application with the service in its Needs=; NULL: there is none. */
static const char *find_client(struct unit_changes *changes, uint64_t set, const char *service)
{
    const struct name_users *clients = shared_name_users(changes, NAME_NEED, service);

    for (size_t i = 0; i < clients->count; i++)
        if (clients->items[i].application.set == set)
            return clients->items[i].unit;
    return NULL;
}

/* Refuses that two applications have a service that one of them publishes or uses itself, and that a copy
 * joins any service. */
static int compare_service(struct unit_changes *changes, struct unit_change *change, uint64_t set,
                           const char *service, const struct name_user *other, struct err *err)
{
    const bool is_published = shared_name_is_published(other->unit, other->requirements, service);
    const char *client =
        set != 0 && other->application.set != 0
            ? find_client(changes, other->application.set, service) ?: find_client(changes, set, service)
            : NULL;
    _cleanup_(freep) char *who = NULL;

    if (!is_published && client == NULL &&
        !shared_name_is_published(change->name, change->requirements, service)) {
        if (!change->is_prefixed)
            return 0;
        who = application_describe_unit(other->unit, other->application);
        return err_set(err, -EINVAL,
                       "the copy would join the service %s of %s; rename the unit or port, or choose another "
                       "name for --as",
                       service, who);
    }
    who = application_describe_unit(other->unit, other->application);
    return err_set(err, -EINVAL, "it shares the service %s with %s, so %s%s would reach both; rename one of the units or ports",
                   service, who, is_published || client == NULL ? "the visitors of its URL" : "the requests of ", is_published ? "" : client ?: "");
}

static bool begins_to_publish(const struct unit_change *change)
{
    return change_is_new(change) && change->requirements->publish.count > 0 && change->before != NULL &&
           registry_requirements(change->before, registry_wanted_content(change->before))->publish.count == 0;
}

/* Refuses a new client of a service that its own application shares with another one. */
static int check_new_clients(struct unit_changes *changes, struct unit_change *change, uint64_t set,
                             struct err *err)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    if (set != 0)
        find_names(changes, NAME_NEED, change, &names);
    for (size_t i = 0; i < names.count; i++) {
        const struct name_users *users = shared_name_users(changes, NAME_SERVICE, names.items[i]);
        const struct name_user *own = NULL, *other = NULL;
        _cleanup_(freep) char *who = NULL;

        for (const struct name_user *user = users->items; user < users->items + users->count; user++)
            if (user->application.set != 0)
                *(user->application.set == set ? &own : &other) = user;
        if (own == NULL || other == NULL)
            continue;
        who = application_describe_unit(other->unit, other->application);
        return err_set(err, -EINVAL,
                       "it needs the service %s, which %s shares with %s, so its requests would reach both; "
                       "rename one of the units or ports",
                       names.items[i], own->unit, who);
    }
    return 0;
}

int check_guarded_services(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    const uint64_t set = application_after(changes, change->name).set;
    int r = 0;

    find_names(changes, NAME_SERVICE, change, &names);
    if (begins_to_publish(change))
        strlist_take(&names, service_name_of(change->name) ?: xstrdup(change->name));
    for (size_t i = 0; i < names.count && r == 0; i++) {
        const struct name_users *users = shared_name_users(changes, NAME_SERVICE, names.items[i]);

        for (size_t j = 0; j < users->count && r == 0; j++)
            if (users->items[j].application.set != set)
                r = compare_service(changes, change, set, names.items[i], &users->items[j], err);
    }
    return r < 0 ? r : check_new_clients(changes, change, set, err);
}

/* Warns of the shared services that check_guarded_services() allows. */
int check_other_services(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    const uint64_t set = application_after(changes, change->name).set;

    find_names(changes, NAME_SERVICE, change, &names);
    for (size_t i = 0; i < names.count; i++) {
        const char *service = names.items[i];
        const struct name_users *users = shared_name_users(changes, NAME_SERVICE, service);

        for (const struct name_user *other = users->items; other < users->items + users->count; other++) {
            _cleanup_(freep) char *who = NULL;

            if (other->application.set == set ||
                compare_service(changes, change, set, service, other, NULL) < 0)
                continue;
            who = application_describe_unit(other->unit, other->application);
            change_warn(change,
                        "it shares the service %s with %s, so the clients of that name reach both; if that "
                        "is not meant, rename one of the units or ports",
                        service, who);
            change->affects_others = true;
            break;
        }
    }
    return 0;
}

/* Warns if the unit file has the DNS name of a service that only another application provides, and Needs=
 * does not. That is left over in an edited copy of a directory. */
int check_foreign_names(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    _cleanup_(freep) char *domain = registry_setting_text(changes->registry, SETTING_DNS_DOMAIN),
                          *suffix = xasprintf(".%s", domain);
    const uint64_t set = application_after(changes, change->name).set;
    const char *before = change->before != NULL ? registry_wanted_content(change->before)->text : "";

    for (const char *end = change->text;
         set != 0 && change_is_new(change) && (end = strstr(end, suffix)) != NULL; end++) {
        const char *start = end;
        _cleanup_(freep) char *service = NULL, *name = NULL, *who = NULL;
        const struct name_users *users;
        bool is_own = false;

        while (start > change->text && (isalnum((unsigned char)start[-1]) || start[-1] == '-'))
            start--;
        service = xstrndup(start, (size_t)(end - start));
        name = xasprintf("%s%s", service, suffix);
        users = shared_name_users(changes, NAME_SERVICE, service);
        for (size_t i = 0; i < users->count; i++)
            is_own = is_own || users->items[i].application.set == set || users->items[i].application.set == 0;
        if (users->count == 0 || is_own || strstr(before, name) != NULL ||
            strlist_has(&change->requirements->service.known, service))
            continue;
        who = application_describe_unit(users->items[0].unit, users->items[0].application);
        change_warn(change, "it names %s, which leads to %s; correct the name, or confirm it with Needs=-%s",
                    name, who, service);
    }
    return 0;
}

/* ---- data ---- */

/* Whether MachineOf= names the unit, or an instance of it. */
static bool follows(const struct requirements *requirements, const char *unit)
{
    for (size_t i = 0; i < requirements->machine_of.count; i++) {
        _cleanup_(freep) char *template = unit_name_template(requirements->machine_of.items[i]);

        if (streq(requirements->machine_of.items[i], unit) || streq(template ?: "", unit))
            return true;
    }
    return false;
}

static bool are_tied(struct unit_change *change, const struct name_user *other)
{
    return follows(change_first_instance(change), other->unit) || follows(other->requirements, change->name);
}

/* Whether the rules keep the units on different machines, as for the members of a replicated database. */
static bool stay_apart(struct unit_change *change, const struct name_user *other)
{
    const struct requirements *a = change_first_instance(change), *b = other->requirements;

    return (a->has_machine_id && b->has_machine_id && !streq(a->machine_id, b->machine_id)) ||
           requirements_glob_any(&a->conflicts, other->unit) ||
           requirements_glob_any(&b->conflicts, change->name);
}

static bool is_rival(struct unit_change *change, uint64_t set, const struct name_user *other)
{
    return other->application.set != set && other->application.set != 0 && !are_tied(change, other) &&
           !stay_apart(change, other);
}

/* Appends the names of data that overlap with this one. A path of the host overlaps only with itself, because
 * many containers mount a whole tree. */
static void add_overlapping(const struct unit_changes *changes, const char *name, struct strlist *ret)
{
    _cleanup_(freep) char *prefix = xasprintf("%s/", name);
    const struct registry_unit *unit;

    strlist_add(ret, name);
    for (const char *slash = strchr(name, '/'); slash != NULL && name[0] != '/';
         slash = strchr(slash + 1, '/'))
        strlist_take(ret, xstrndup(name, (size_t)(slash - name)));
    REGISTRY_FOREACH (unit, changes->registry, INDEX_DATA_BELOW, name)
        for (size_t i = 0; i < unit->requirements->state.written.count; i++)
            if (str_has_prefix(unit->requirements->state.written.items[i], prefix))
                strlist_add(ret, unit->requirements->state.written.items[i]);
}

/* Refuses data that a unit of another application has written with an earlier revision. It is still there,
 * and a rollback returns to it. */
static int check_earlier_writers(struct unit_changes *changes, struct unit_change *change, uint64_t set,
                                 const char *name, struct err *err)
{
    const struct strlist *owners = registry_data_owners(changes->registry, name);

    for (size_t i = 0; i < owners->count && changes->way != WAY_STORED; i++) {
        const struct registry_unit *unit = registry_unit(changes->registry, owners->items[i]);
        const struct name_user other = {owners->items[i], unit != NULL ? unit->requirements : NULL,
                                        application_after(changes, owners->items[i])};
        const struct unit_change *own =
            unit != NULL ? changes_find(changes, registry_history_owner(changes->registry, unit)->name)
                         : NULL;
        _cleanup_(freep) char *who = NULL, *what = NULL;

        if (unit == NULL || (own != NULL && own->destroy) || !is_rival(change, set, &other))
            continue;
        who = application_describe_unit(other.unit, other.application);
        what = state_describe_data(name);
        return err_set(err, -EINVAL,
                       "%s has the data of an earlier revision of %s; choose another name, or confirm that "
                       "with MachineOf=%s",
                       what, who, other.unit);
    }
    return 0;
}

/* Refuses a second writer from another application. */
int check_shared_data(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    _cleanup_(strlist_done) struct strlist own = {0}, names = {0};
    const uint64_t set = application_after(changes, change->name).set;

    if (set != 0 || changes->way != WAY_STORED)
        find_names(changes, NAME_DATA, change, &own);
    for (size_t i = 0; i < own.count; i++)
        add_overlapping(changes, own.items[i], &names);
    for (size_t i = 0; i < names.count; i++) {
        const struct name_users *users = shared_name_users(changes, NAME_DATA, names.items[i]);

        for (const struct name_user *other = users->items; other < users->items + users->count; other++) {
            _cleanup_(freep) char *who = NULL, *what = NULL;

            if (!is_rival(change, set, other))
                continue;
            who = application_describe_unit(other->unit, other->application);
            what = state_describe_data(names.items[i]);
            return err_set(err, -EINVAL,
                           "it shares %s with %s, and both write to it; choose another name, or confirm that "
                           "with MachineOf=%s",
                           what, who, other->unit);
        }
        if (check_earlier_writers(changes, change, set, names.items[i], err) < 0)
            return -EINVAL;
    }
    return 0;
}

/* Warns if a unit continues with the data of a destroyed application. */
int check_left_data(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    const struct application own = application_after(changes, change->name);

    if (own.directory != NULL)
        find_names(changes, NAME_DATA, change, &names);
    for (size_t i = 0; i < names.count; i++) {
        const struct strlist *owners = registry_data_owners(changes->registry, names.items[i]);
        const struct registry_home *home =
            owners->count > 0 ? registry_recorded_home(changes->registry, owners->items[owners->count - 1])
                              : NULL;
        _cleanup_(freep) char *who = NULL, *what = NULL;

        if (home == NULL || home->left_by == NULL || registry_unit(changes->registry, home->unit) != NULL ||
            application_may_be_same(home->left_by, own.directory, change->is_prefixed))
            continue;
        who = application_describe_unit(home->unit, (struct application){.directory = home->left_by});
        what = state_describe_data(names.items[i]);
        change_warn(change,
                    "%s on %s has the data that the destroyed %s has left; to start empty, choose another "
                    "name, or first run: fleetctl clean --what=state %s",
                    what, registry_home_name(changes->registry, home), who, home->unit);
    }
    return 0;
}

/* ---- networks and credentials ---- */

static void warn_of_sharing(struct unit_changes *changes, struct unit_change *change, enum name_kind kind,
                            const char *noun, const char *effect)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    const uint64_t set = application_after(changes, change->name).set;

    if (set != 0)
        find_names(changes, kind, change, &names);
    for (size_t i = 0; i < names.count; i++) {
        const struct name_users *users = shared_name_users(changes, kind, names.items[i]);

        for (const struct name_user *other = users->items; other < users->items + users->count; other++) {
            _cleanup_(freep) char *who = NULL;

            if (other->application.set == set || other->application.set == 0 || are_tied(change, other))
                continue;
            who = application_describe_unit(other->unit, other->application);
            change_warn(change,
                        "it shares the %s %s with %s, so %s; if that is not meant, choose another name", noun,
                        names.items[i], who, effect);
            break;
        }
    }
}

int check_shared_networks(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    warn_of_sharing(changes, change, NAME_NETWORK, "network",
                    "their containers reach each other only while they are on one machine (MachineOf=)");
    return 0;
}

int check_same_credential(struct unit_changes *changes, struct unit_change *change, struct err *err)
{
    warn_of_sharing(changes, change, NAME_CREDENTIAL, "credential", "both get the same value");
    return 0;
}
