/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/applications/arguments.h"

#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "fleetctl/changes/checkout.h"
#include "fleetctl/changes/dropin_files.h"
#include "fleetctl/changes/unit_directory.h"
#include "fleetctl/compose/application.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/terminal.h"
#include "fleetctl/quadlet/local_names.h"
#include "units/directory/repository.h"

bool application_is_argument(const char *arg)
{
    return str_has_suffix(arg, "/");
}

/* "/prod/units" for "./prod//units/". The caller owns it. */
static char *normalize(const char *path)
{
    _cleanup_(strlist_done) struct strlist parts = {0};
    _cleanup_(freep) char *joined = NULL;

    strlist_add_split(&parts, path, '/');
    strlist_remove(&parts, ".");
    joined = strlist_join(&parts, "/");
    return xasprintf("/%s", joined);
}

static enum repository_match match_repository(const json_t *application, const char *marks)
{
    const enum repository_match match = repository_compare(ctl_api_text(application, "repository"), marks);

    /* Another URL of the repository is among the marks once it was applied from there. */
    return match == REPOSITORY_RELATED ? REPOSITORY_OTHER : match;
}

/* Appends the applications of the directory 'path' in the repository with these marks. If 'marks' is NULL,
 * appends all whose directory ends like 'path'. 'lists' keeps the responses, by their requests. */
static int find(struct ctl *ctl, const char *path, const char *marks, enum application_use use, json_t *lists,
                json_t *found, struct err *err)
{
    _cleanup_(freep) char *wanted = normalize(path), *name = ctl_api_escape(strrchr(wanted, '/') + 1),
                          *resource = xasprintf("applications?name=%s%s", name,
                                                use == APPLICATION_READ ? "&units=yes" : "");
    json_t *all = json_object_get(lists, resource);
    int r = 0;

    if (all == NULL) {
        ctl_api_expect(ctl->api, "GET", resource, NULL); /* It travels with the choice of a route. */
        r = ctl_read_all(ctl, resource, "applications", true, &all, err);
        json_object_set_new(lists, resource, all);
    }
    JSON_FOREACH (application, all) {
        const char *directory = ctl_api_text(application, "directory");
        _cleanup_(freep) char *stored = normalize(directory);
        const bool is_in_checkout = directory[0] == '.' && path[0] == '/' && str_has_suffix(wanted, stored);

        if (marks != NULL ? streq(directory, path) && match_repository(application, marks) != REPOSITORY_OTHER
                          : str_has_suffix(stored, wanted) || is_in_checkout ||
                                streq(wanted + 1, ctl_api_text(application, "id")))
            json_array_append(found, application);
    }
    return r == -ENOENT ? err_set(err, r, APPLICATIONS_TOO_OLD) : r;
}

/* The cluster knows a destroyed application only by the data that its units have left. Appends the one of the
 * directory 'local' (or NULL), or else all that 'arg' names. A path of this host names no other directory. */
static int find_destroyed(struct ctl *ctl, const char *arg, const char *local, json_t *found, struct err *err)
{
    _cleanup_(freep) char *wanted = normalize(arg);
    _cleanup_(json_decrefp) json_t *list = NULL;
    const int r = ctl_read_all(ctl, "data?destroyed=yes", "data", false, &list, err);
    const bool is_local = local != NULL && (arg[0] == '.' || arg[0] == '/' ||
                                            ctl_api_find(list, "applicationDirectory", local) != NULL);

    JSON_FOREACH (data, list) {
        const char *directory = ctl_api_text(data, "applicationDirectory");
        _cleanup_(freep) char *stored = normalize(directory);

        if (directory[0] == '\0' || (is_local ? !streq(directory, local) : !str_has_suffix(stored, wanted)))
            continue;
        if (ctl_api_find(found, "directory", directory) == NULL)
            json_array_append_new(found, json_pack("{s:s, s:[]}", "directory", directory, "units"));
        json_array_append(json_object_get(ctl_api_find(found, "directory", directory), "units"),
                          json_object_get(data, "name"));
    }
    return r == -ENOENT ? 0 : r;
}

static bool is_destroyed(const json_t *application)
{
    return json_object_get(application, "id") == NULL;
}

static int refuse(const char *arg, const json_t *found)
{
    _cleanup_(strbuf_done) struct strbuf choices = {0};

    JSON_FOREACH (application, found) {
        strbuf_addf(&choices, "%s%s/", choices.size > 0 ? ", " : "", ctl_api_text(application, "directory"));
        if (!is_destroyed(application))
            strbuf_addf(&choices, " (ID %s/)", ctl_api_text(application, "id"));
    }
    if (choices.size > 0)
        return ctl_error("%s names several applications; give the directory or the ID of one: %s", arg,
                         choices.text);
    print_error(
        "Application %s not found (see fleetctl list-applications; units of earlier versions get "
        "their application's name at the next apply; a releaser sees only units that name it in ReleasedBy=)",
        arg);
    return CTL_EXIT_NO_UNIT;
}

static void index_names(json_t *application, const char *key)
{
    json_t *set = json_object();

    JSON_FOREACH (name, json_object_get(application, key))
        json_object_set_new(set, json_string_value(name), json_true());
    json_object_set_new(application, key, set);
}

enum local_units { LOCAL_NONE, LOCAL_SAME, LOCAL_OTHER };

/* Compares the units of a local directory, or of the overlay of a staging application, with the
 * application's. They count as the same if it has most of them. */
static enum local_units compare_units(const json_t *application, const char *directory)
{
    const json_t *units = json_object_get(application, "units");
    _cleanup_(strlist_done) struct strlist entries = {0};
    size_t count = 0, known = 0;

    dropin_files_list(directory, &entries);
    for (size_t i = 0; i < entries.count; i++) {
        _cleanup_(freep) char *path = xasprintf("%s%s", directory, entries.items[i]),
                              *alias = unit_directory_alias_of(path), *unit = NULL, *prefixed = NULL;

        if (!unit_directory_is_unit(path) || dropin_files_is_masked(path) || alias != NULL)
            continue;
        unit = local_names_unit(path);
        prefixed = xasprintf("%s-%s", ctl_api_text(application, "name"), unit);
        known += ctl_api_flag(units, unit) || ctl_api_flag(units, prefixed);
        count++;
    }
    return count == 0 ? LOCAL_NONE : 2 * known > count ? LOCAL_SAME : LOCAL_OTHER;
}

/* Says why the local directory with the name 'local' is not the application's; NULL: it is. A path in a git
 * repository, such as "./deploy", may be that of another repository. The caller owns the text. */
static char *find_mismatch(const json_t *application, const char *local, const char *marks,
                           enum local_units units)
{
    const enum repository_match match = match_repository(application, marks);
    const char *stored = ctl_api_text(application, "directory");
    _cleanup_(freep) char *as_itself = xasprintf("%s/%s", local, ctl_api_text(application, "name"));

    /* The name of a Compose project is no path. */
    if (compose_suffix_of(stored) != NULL ? units != LOCAL_NONE
                                          : !streq(stored, local) && !streq(stored, as_itself))
        return xasprintf("was applied from %s, not from %s", stored, local);
    if (match == REPOSITORY_OTHER || (match == REPOSITORY_UNKNOWN && local[0] == '.' && units == LOCAL_OTHER))
        return xstrdup("seems to be from another repository");
    return NULL;
}

/* Checks an argument that is also a local directory. "shop/" may be meant as a name, but "./shop/" is a path.
 * A script is refused only if it would stop units that it hardly means. */
static int check_directory(const json_t *application, const char *arg, const char *local, const char *marks,
                           enum application_use use)
{
    const enum local_units units = compare_units(application, arg);
    const bool is_path = arg[0] == '.' || arg[0] == '/';
    const char *id = ctl_api_text(application, "id");
    _cleanup_(freep) char *why = find_mismatch(application, local, marks, units);

    if (why == NULL || (use != APPLICATION_DESTROY && !is_path && units == LOCAL_NONE))
        return CTL_EXIT_DONE;
    if (use == APPLICATION_DESTROY || (use == APPLICATION_STOP && (is_path || units == LOCAL_OTHER)) ||
        (use != APPLICATION_READ && use != APPLICATION_READ_WHOLE && terminal_has_person()))
        return ctl_error("Application %s %s; if you mean that application, name it by its ID: %s/", arg, why,
                         id);
    print_warning("application %s %s; its ID is %s/", arg, why, id);
    return CTL_EXIT_DONE;
}

static int resolve(struct ctl *ctl, const char *arg, enum application_use use)
{
    _cleanup_(freep) char *real = realpath(arg, NULL),
                          *local = real != NULL ? checkout_directory_name(real) : NULL,
                          *marks = real != NULL ? checkout_marks(real) : NULL;
    _cleanup_(freep) char *id = NULL, *path = NULL;
    _cleanup_(json_decrefp) json_t *lists = json_object(), *found = json_array(), *application = NULL;
    struct err err = {0};
    int r = local != NULL ? find(ctl, local, marks, use, lists, found, &err) : 0;

    if (r == 0 && json_array_size(found) == 0)
        r = find(ctl, arg, NULL, use, lists, found, &err);
    if (r == 0 && json_array_size(found) == 0 && use == APPLICATION_CLEAN)
        r = find_destroyed(ctl, arg, local, found, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving application %s", arg);
    if (json_array_size(found) != 1)
        return refuse(arg, found);
    id = ctl_api_escape(ctl_api_text(json_array_get(found, 0), "id"));
    path = xasprintf("applications/%s", id);
    if (json_object_get(json_array_get(found, 0), "units") != NULL)
        application = json_object();
    else
        r = ctl_read(ctl, path, &application, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving application %s", arg);
    json_object_update(application, json_array_get(found, 0));
    index_names(application, "units");
    index_names(application, "triggered");
    if (ctl->applications == NULL)
        ctl->applications = json_object();
    json_object_set_nocheck(ctl->applications, arg, application);
    return local != NULL && !is_destroyed(application) ? check_directory(application, arg, local, marks, use)
                                                       : CTL_EXIT_DONE;
}

int applications_resolve(struct ctl *ctl, const struct strlist *args, enum application_use use)
{
    int code = CTL_EXIT_DONE;

    for (size_t i = 0; i < args->count && code == CTL_EXIT_DONE; i++)
        if (application_is_argument(args->items[i]))
            code = resolve(ctl, args->items[i], use);
    return code;
}

void applications_suggest(struct ctl *ctl, const struct strlist *args, const char *purpose, const char *verb)
{
    for (size_t i = 0; i < args->count; i++) {
        const char *name = args->items[i];
        _cleanup_(freep) char *escaped = ctl_api_escape(name),
                              *path = xasprintf("applications?name=%s", escaped);
        _cleanup_(json_decrefp) json_t *page = NULL;

        ctl_api_call(ctl->api, "GET", path, NULL, 0, &page, NULL);
        if (ctl_api_find(json_object_get(page, "applications"), "name", name) != NULL)
            print_error("To %s the application %s: fleetctl %s %s/", purpose, name, verb, name);
    }
}

bool application_has(const struct ctl *ctl, const char *arg, const char *unit)
{
    return ctl_api_flag(json_object_get(json_object_get(ctl->applications, arg), "units"), unit);
}

bool applications_have(const struct ctl *ctl, const char *unit)
{
    const char *arg;
    json_t *application;

    json_object_foreach (ctl->applications, arg, application)
        if (application_has(ctl, arg, unit))
            return true;
    return false;
}

bool application_triggers(const struct ctl *ctl, const char *arg, const char *unit)
{
    return ctl_api_flag(json_object_get(json_object_get(ctl->applications, arg), "triggered"), unit);
}

char *application_pattern(const struct ctl *ctl, const char *arg)
{
    const json_t *application = json_object_get(ctl->applications, arg);

    return application != NULL ? xasprintf("%s/", ctl_api_text(application, "id")) : xstrdup(arg);
}
