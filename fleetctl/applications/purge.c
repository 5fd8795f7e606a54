/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/applications/purge.h"

#include <stdio.h>

#include "base/alloc.h"
#include "base/name_set.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/applications/report.h"
#include "fleetctl/compose/application.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/terminal.h"
#include "fleetctl/verbs.h"
#include "fleetctl/verbs/clean.h"
#include "units/credentials/uses.h"
#include "units/local_state/rules.h"

static void mark(const json_t *item, bool purges)
{
    json_object_set_new((json_t *)item, APPLICATION_PURGE_KEY, json_boolean(purges));
}

static bool is_marked(const json_t *item)
{
    return ctl_api_flag(item, APPLICATION_PURGE_KEY);
}

/* ---- what belongs to the application ---- */

/* A destroyed unit is known only by its directory, which another application may have had. */
static bool may_delete(const json_t *data)
{
    return application_owns_data(data) && !ctl_api_flag(data, "unitDestroyed");
}

/* Units that share data have an entry each. */
static bool is_same(const json_t *a, const json_t *b)
{
    return streq(ctl_api_text(a, "name"), ctl_api_text(b, "name")) &&
           streq(ctl_api_text(a, "hostname"), ctl_api_text(b, "hostname"));
}

static const json_t *find_marked(const json_t *list, const json_t *data)
{
    JSON_FOREACH (other, list)
        if (is_marked(other) && is_same(other, data))
            return other;
    return NULL;
}

static bool deletes_data(const json_t *application)
{
    JSON_FOREACH (data, json_object_get(application, "data"))
        if (is_marked(data))
            return true;
    return false;
}

/* Whether the application has data that stays although no other application uses it. */
static bool leaves_data(const json_t *application)
{
    const json_t *list = json_object_get(application, "data");

    JSON_FOREACH (data, list)
        if (application_owns_data(data) && find_marked(list, data) == NULL)
            return true;
    return false;
}

/* A move has the data of all units that were tied together, which may belong to several applications. */
static bool has_only_own_data(const json_t *application, const json_t *move)
{
    JSON_FOREACH (name, json_object_get(move, "directories")) {
        bool is_own = false;

        JSON_FOREACH (data, json_object_get(application, "data"))
            is_own = is_own || (json_equal(json_object_get(data, "name"), name) && may_delete(data));
        if (!is_own)
            return false;
    }
    return true;
}

static int read_moves(struct ctl *ctl, const char *resource, json_t **ret)
{
    struct err err = {0};
    const int r = ctl_read_all(ctl, resource, "moves", false, ret, &err);

    return r < 0 ? ctl_fail(&err, r, "Error retrieving the old copies of moves") : CTL_EXIT_DONE;
}

/* "/PROJECT/NAME" of a Compose file's preview; NULL: the application is none. */
static const char *preview_suffix(const json_t *application)
{
    const char *suffix = compose_suffix_of(ctl_api_text(application, "directory"));

    return suffix != NULL && strchr(suffix + 1, '/') != NULL ? suffix : NULL;
}

/* No unit names the credentials of a pruned service any more. Those of a preview are
 * NAME-PROJECT-SERVICE.VARIABLE. */
static int add_unused_credentials(struct ctl *ctl, json_t *application, struct err *err)
{
    const char *suffix = preview_suffix(application), *name = strrchr(suffix, '/') + 1;
    _cleanup_(freep) char *prefix = xasprintf("%s-%.*s-", name, (int)(name - suffix - 2), suffix + 1);
    _cleanup_(json_decrefp) json_t *all = NULL;
    json_t *listed = json_object_get(application, "credentials");
    const int r = ctl_read_all(ctl, "credentials", "credentials", false, &all, err);

    JSON_FOREACH (credential, all) {
        const char *full = ctl_api_text(credential, "name");
        const bool is_of_service = str_has_prefix(full, prefix) && strchr(full + strlen(prefix), '.') != NULL;

        if (is_of_service && streq(ctl_api_text(credential, "state"), "set") &&
            ctl_api_count(credential, "unitCount") == 0 && ctl_api_find(listed, "name", full) == NULL)
            json_array_append_new(listed, json_pack("{s:s}", "name", full));
    }
    return r;
}

/* ---- the plan ---- */

static void plan_application(struct ctl *ctl, const json_t *application, const json_t *moves)
{
    const char *verb = ctl->options.dry_run ? "Would" : "Will", *unit;
    const json_t *list = json_object_get(application, "data");
    const bool is_preview = preview_suffix(application) != NULL;
    json_t *value;

    json_object_foreach (json_object_get(application, "units"), unit, value)
        print_line("%s destroy %s", verb, unit);
    JSON_FOREACH (data, list) {
        _cleanup_(freep) char *what = state_describe_data(ctl_api_text(data, "name"));

        if (is_preview) /* Its directory has the names of its project and of itself, so no other application
                           has had it. */
            json_object_del(data, "unitDestroyed");
        mark(data, may_delete(data) && application_may_clean(list, data));
        if (find_marked(list, data) == data)
            print_line("%s delete %s on %s", verb, what, ctl_api_text(data, "hostname"));
    }
    if (deletes_data(application))
        print_line("%s delete any earlier copy of that data that a restore has displaced", verb);
    JSON_FOREACH (move, moves) {
        _cleanup_(freep) char *what = application_describe_copy(ctl, move);

        if (clean_has_copy(move) && application_find_mover(application, move) != NULL)
            print_line("%s %s %s", verb, has_only_own_data(application, move) ? "delete" : "keep", what);
    }
    JSON_FOREACH (credential, json_object_get(application, "credentials")) {
        mark(credential, json_object_get(credential, "usedBy") == NULL &&
                             !streq(ctl_api_text(credential, "name"), CREDENTIAL_ROUTES));
        if (is_marked(credential))
            print_line("%s delete the credential %s", verb, ctl_api_text(credential, "name"));
    }
}

int purge_plan(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *moves = NULL;
    const char *arg;
    json_t *application;

    for (size_t i = 0; i < args->count; i++)
        if (!application_is_argument(args->items[i]))
            return ctl_usage(
                "--purge takes only applications, such as staging/, and %s is none; for one unit, use "
                "fleetctl clean --what=state",
                args->items[i]);
    if (ctl->selector.count > 0 || ctl->options.no_block)
        return ctl_usage("--purge cannot be used with --label or --no-block");
    if (ctl->stale)
        return ctl_error("--purge needs a leader, which knows who else uses the data");
    if (read_moves(ctl, "moves?mirrors=yes", &moves) != CTL_EXIT_DONE)
        return CTL_EXIT_FAILED;
    json_object_foreach (ctl->applications, arg, application) {
        struct err err = {0};
        const int r =
            preview_suffix(application) != NULL ? add_unused_credentials(ctl, application, &err) : 0;

        if (r < 0)
            return ctl_fail(&err, r, "Error retrieving the credentials");
        plan_application(ctl, application, moves);
    }
    if (ctl->options.dry_run || terminal_has_person())
        applications_report_remains(ctl, ctl->options.dry_run ? "Would keep" : "Will keep");
    fflush(stdout);
    return CTL_EXIT_DONE;
}

/* Names the running units that need data which the purge deletes, and that it leaves. Returns whether there
 * are any. */
static bool name_clients(const struct ctl *ctl, const char *arg, const json_t *application)
{
    const bool deletes = deletes_data(application);
    bool has_clients = false;

    JSON_FOREACH (client, json_object_get(application, "neededBy")) {
        const char *unit = ctl_api_text(client, "unit"), *owner = ctl_api_text(client, "application");

        if (!deletes || !ctl_api_flag(client, "running") || applications_have(ctl, unit))
            continue;
        print_warning("%s%s%s needs the data of %s (Needs=%s)", unit,
                      owner[0] != '\0' ? " of application " : "", owner, arg,
                      ctl_api_text(client, "service"));
        has_clients = true;
    }
    return has_clients;
}

int purge_confirm(struct ctl *ctl)
{
    bool is_complete = true, is_needed = false;
    const char *arg;
    json_t *application;

    json_object_foreach (ctl->applications, arg, application) {
        is_needed = name_clients(ctl, arg, application) || is_needed;
        is_complete = is_complete && !leaves_data(application);
    }
    if (is_needed && !ctl->options.force)
        return ctl_error("Nothing %s destroyed or deleted, because other applications need the data: stop "
                         "them first, or use --force",
                         ctl->options.dry_run ? "would be" : "was");
    if (ctl->options.dry_run)
        return is_complete ? CTL_EXIT_DONE : CTL_EXIT_FAILED;
    return !terminal_has_person() || terminal_confirm("Deleted data cannot be brought back. Continue?")
               ? CTL_EXIT_DONE
               : ctl_error("Nothing was destroyed or deleted.");
}

/* ---- the deletion ---- */

/* All the data is to be deleted, so an old copy need not be compared with it. */
static bool delete_copies(struct ctl *ctl, const json_t *application, const json_t *moves)
{
    bool is_complete = true;

    JSON_FOREACH (move, moves) {
        const char *unit = clean_has_copy(move) ? application_find_mover(application, move) : NULL;

        if (unit == NULL ||
            (has_only_own_data(application, move) && clean_copy(ctl, unit, move, true) == CTL_EXIT_DONE))
            continue;
        is_complete = is_complete && !has_only_own_data(application, move);
        application_report_copy(ctl, move, unit);
    }
    return is_complete;
}

/* Whether one of these units has the same data. */
static bool is_shared_with(const json_t *list, const json_t *data, const struct name_set *units)
{
    JSON_FOREACH (other, list)
        if (name_set_has(units, ctl_api_text(other, "unit")) && is_same(other, data))
            return true;
    return false;
}

/* The cluster then forgets all data that the unit has ever had, also if another unit has it now. */
static bool clean_unit(struct ctl *ctl, const json_t *list, const char *unit, const struct name_set *cleaned)
{
    _cleanup_(json_decrefp) json_t *names = json_array();

    JSON_FOREACH (data, list)
        if (streq(ctl_api_text(data, "unit"), unit) && find_marked(list, data) != NULL &&
            !is_shared_with(list, data, cleaned) && !ctl_api_flag(data, "canClean"))
            json_array_append(names, json_object_get(data, "name"));
    return clean_state(ctl, unit, json_array_size(names) > 0 ? names : NULL) == CTL_EXIT_DONE;
}

/* The cluster forgets a destroyed unit with its last data, also if that is deleted through another unit. */
static void delete_data(struct ctl *ctl, const json_t *list)
{
    _cleanup_(name_set_done) struct name_set cleaned = {0}, failed = {0};

    JSON_FOREACH (data, list) {
        const char *unit = ctl_api_text(data, "unit");

        if (!is_marked(data) || is_shared_with(list, data, &cleaned))
            continue;
        if (!name_set_has(&failed, unit))
            name_set_add(clean_unit(ctl, list, unit, &cleaned) ? &cleaned : &failed, unit);
        if (name_set_has(&failed, unit))
            mark(data, false);
    }
}

static bool delete_credentials(struct ctl *ctl, const json_t *list)
{
    bool is_complete = true;

    JSON_FOREACH (credential, list) {
        char *name = (char *)ctl_api_text(credential, "name");

        if (!is_marked(credential) ||
            verb_remove_credential(ctl, &(struct strlist){.items = &name, .count = 1}) == CTL_EXIT_DONE)
            continue;
        mark(credential, false);
        is_complete = false;
    }
    return is_complete;
}

static void unmark_all(const json_t *list)
{
    JSON_FOREACH (item, list)
        mark(item, false);
}

int purge_run(struct ctl *ctl, int code)
{
    _cleanup_(json_decrefp) json_t *moves = NULL;
    /* The mirror of a destroyed unit is listed among the old copies. */
    bool is_complete = code != CTL_EXIT_INTERRUPTED && read_moves(ctl, "moves", &moves) == CTL_EXIT_DONE;
    const char *arg;
    json_t *application;

    json_object_foreach (ctl->applications, arg, application) {
        const json_t *data = json_object_get(application, "data"),
                     *credentials = json_object_get(application, "credentials");

        if (moves == NULL) {
            unmark_all(data);
            unmark_all(credentials);
        }
        is_complete = delete_copies(ctl, application, moves) && is_complete;
        delete_data(ctl, data);
        is_complete = delete_credentials(ctl, credentials) && is_complete && !leaves_data(application);
    }
    if (code == CTL_EXIT_INTERRUPTED)
        return code;
    /* A host that is away may still have a unit's files and credentials. */
    return is_complete && code == CTL_EXIT_DONE ? CTL_EXIT_DONE : CTL_EXIT_FAILED;
}
