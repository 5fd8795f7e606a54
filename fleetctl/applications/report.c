/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/applications/report.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/name_set.h"
#include "fleetctl/client/ssh.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs/clean.h"
#include "fleetctl/verbs/move_state.h"
#include "units/requirements.h"

static bool is_hosts(const json_t *data)
{
    const char *name = ctl_api_text(data, "name");

    return name[0] == '/' || streq(name, "fleet") || streq(name, "fleet-files");
}

bool application_owns_data(const json_t *data)
{
    return json_object_get(data, "usedBy") == NULL && json_object_get(data, "leftBy") == NULL &&
           !is_hosts(data);
}

bool application_may_clean(const json_t *list, const json_t *data)
{
    JSON_FOREACH (other, list)
        if (streq(ctl_api_text(other, "unit"), ctl_api_text(data, "unit")) &&
            ctl_api_flag(other, "canClean") && !application_owns_data(other))
            return false;
    return ctl_api_flag(data, "canClean") || ctl_api_flag(data, "canCleanByName");
}

/* Gives no command for data that others may need, and no command twice: a second "clean" would fail.
 * 'cleaned' has the units whose command was given. The caller owns the text. */
static char *data_advice(const json_t *list, const json_t *data, struct name_set *cleaned)
{
    const char *name = ctl_api_text(data, "name"), *user = ctl_api_text(data, "usedBy");
    const bool is_volume = str_has_prefix(name, QUADLET_VOLUME_PREFIX);
    _cleanup_(freep) char *unit = ssh_quote(ctl_api_text(data, "unit")),
                          *word = ssh_quote(is_volume ? name + strlen(QUADLET_VOLUME_PREFIX) : name);

    if (user[0] != '\0')
        return xasprintf("%s uses it, too", user);
    if (json_object_get(data, "leftBy") != NULL)
        return xasprintf("the destroyed %s has left it, too", ctl_api_text(data, "leftBy"));
    if (is_hosts(data))
        return xstrdup("the host may use it, too: delete the unit's files by hand");
    if (ctl_api_flag(data, "canClean") && application_may_clean(list, data))
        return name_set_add(cleaned, unit) ? xasprintf("to delete it: fleetctl clean --what=state %s", unit)
                                           : xasprintf("the command for %s deletes it, too", unit);
    if (is_volume)
        return xasprintf("to delete it there: podman volume rm %s", word);
    return xasprintf("to delete it there: rm -rf " STATE_ROOT "%s " STATE_PRIVATE_ROOT "%s", word, word);
}

static void print_data(const char *verb, const json_t *list, const json_t *data, struct name_set *cleaned)
{
    const char *host = ctl_api_text(data, "hostname");
    _cleanup_(freep) char *what = state_describe_data(ctl_api_text(data, "name")),
                          *advice = data_advice(list, data, cleaned);

    if (host[0] != '\0')
        print_line("%s %s on %s; %s", verb, what, host, advice);
    else
        print_line("%s %s on each machine that has run %s; %s", verb, what, ctl_api_text(data, "unit"),
                   advice);
}

static void print_credential(const char *verb, const json_t *credential)
{
    const char *user = ctl_api_text(credential, "usedBy");
    _cleanup_(freep) char *name = ssh_quote(ctl_api_text(credential, "name"));

    if (user[0] != '\0')
        print_line("%s the credential %s; %s uses it, too", verb, name, user);
    else
        print_line("%s the credential %s; to delete it: fleetctl remove-credential %s", verb, name, name);
}

/* Units that share data have an entry each. One that is purged comes first, and then one that "clean" can
 * delete. */
static void print_all_data(const char *verb, const json_t *list, struct name_set *listed,
                           struct name_set *cleaned)
{
    for (int rank = 2; rank >= 0; rank--)
        JSON_FOREACH (data, list) {
            _cleanup_(freep) char *key =
                xasprintf("%s %s", ctl_api_text(data, "hostname"), ctl_api_text(data, "name"));
            const bool is_purged = ctl_api_flag(data, APPLICATION_PURGE_KEY);

            if ((is_purged ? 2 : ctl_api_flag(data, "canClean")) == rank && name_set_add(listed, key) &&
                !is_purged)
                print_data(verb, list, data, cleaned);
        }
}

void applications_report_remains(const struct ctl *ctl, const char *verb)
{
    _cleanup_(name_set_done) struct name_set listed = {0}, cleaned = {0};
    const char *arg;
    json_t *application;

    json_object_foreach (ctl->applications, arg, application) {
        print_all_data(verb, json_object_get(application, "data"), &listed, &cleaned);
        JSON_FOREACH (credential, json_object_get(application, "credentials"))
            if (!ctl_api_flag(credential, APPLICATION_PURGE_KEY))
                print_credential(verb, credential);
    }
}

/* ---- old copies ---- */

const char *application_find_mover(const json_t *application, const json_t *move)
{
    const char *first = ctl_api_text(move, "unit"), *unit;
    json_t *state;

    if (ctl_api_flag(json_object_get(application, "units"), first) ||
        ctl_api_find(json_object_get(application, "data"), "unit", first) != NULL)
        return first;
    json_object_foreach (json_object_get(move, "units"), unit, state)
        if (ctl_api_flag(json_object_get(application, "units"), unit))
            return unit;
    return NULL;
}

char *application_describe_copy(struct ctl *ctl, const json_t *move)
{
    _cleanup_(freep) char *data = move_directories_text(move);
    const char *what = move_is_kind(move, "restore-point") ? "restore point" : "old copy";

    return xasprintf("the %s of %s on %s", move_is_in(move, "kept") ? "mirror" : what, data,
                     ctl_hostname(ctl, clean_keeper(move)));
}

void application_report_copy(struct ctl *ctl, const json_t *move, const char *unit)
{
    _cleanup_(freep) char *what = application_describe_copy(ctl, move), *word = ssh_quote(unit);

    print_line("Kept %s; to delete it: fleetctl clean --what=moved %s", what, word);
}

void applications_report_copies(struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *moves = NULL;
    struct err err = {0};
    const int r = json_object_size(ctl->applications) > 0
                      ? ctl_read_all(ctl, "moves", "moves", false, &moves, &err)
                      : 0;
    const char *arg;
    json_t *application;

    if (r < 0 && r != -ENOENT) /* An older leader has no moves. */
        print_warning("old copies of the data may remain, and cannot be listed: %s", err_text(&err, r));
    json_object_foreach (ctl->applications, arg, application)
        JSON_FOREACH (move, moves)
            if (clean_has_copy(move) && application_find_mover(application, move) != NULL)
                application_report_copy(ctl, move, application_find_mover(application, move));
}
