/* SPDX-License-Identifier: Apache-2.0 */
/* set-credential and remove-credential. */
#include <config.h>

#include "fleetctl/credentials/set.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <nettle/base64.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/changes/apply_request.h"
#include "fleetctl/client/endpoint.h"
#include "fleetctl/convert/load.h"
#include "fleetctl/credentials/proxy_value.h"
#include "fleetctl/credentials/value.h"
#include "fleetctl/machine.h"
#include "fleetctl/output/output.h"
#include "fleetctl/overview/unfit.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/delivery.h"
#include "fleetctl/wait/goals.h"
#include "fleetctl/wait/url_probe.h"
#include "units/credentials/uses.h"
#include "units/publish.h"

#define ALL_MACHINES "*"
#define LEVEL_NEW    12
#define LEVEL_PREFIX 13
#define TOO_OLD      "the leader's fleetd is too old for credentials; upgrade all hosts"

/* Adds "onlyOn" to the body if --only-on is given. Returns an enum ctl_exit. */
static int add_scope(struct ctl *ctl, json_t *body)
{
    const struct strlist *given = &ctl->options.only_on;
    _cleanup_(strlist_done) struct strlist words = {0};

    if (given->count == 0)
        return CTL_EXIT_DONE;
    for (size_t i = 0; i < given->count; i++)
        strlist_add_split(&words, given->items[i], ',');
    if (words.count == 0 || (words.count > 1 && strlist_has(&words, ALL_MACHINES)))
        return ctl_usage("fleetctl set-credential: --only-on needs machines, or '" ALL_MACHINES
                         "' alone for all");
    json_object_set_new(body, "onlyOn", json_array());
    if (streq(words.items[0], ALL_MACHINES))
        return CTL_EXIT_DONE;
    return machine_read_ids(ctl, &words, json_object_get(body, "onlyOn"));
}

/* Adds "readmit" to the body. Returns an enum ctl_exit. */
static int add_readmitted(struct ctl *ctl, json_t *body)
{
    const struct strlist *given = &ctl->options.readmit;
    _cleanup_(strlist_done) struct strlist words = {0};

    for (size_t i = 0; i < given->count; i++)
        strlist_add_split(&words, given->items[i], ',');
    if (words.count == 0 || ctl->options.only_on.count > 0 || ctl->options.file != NULL)
        return ctl_usage("fleetctl set-credential: --readmit needs machines, and cannot be combined with "
                         "--only-on or --file");
    json_object_set_new(body, "readmit", json_array());
    return machine_read_ids(ctl, &words, json_object_get(body, "readmit"));
}

static int add_value(struct ctl *ctl, const char *name, const char *given, json_t *body, struct err *err)
{
    _cleanup_(credential_value_done) struct strbuf value = {0}, text = {0};
    const int r = given == NULL ? credential_value_read(ctl->options.file, name, &value, err) : 0;

    if (r < 0)
        return r;
    if (given != NULL)
        strbuf_add(&value, given);
    /* Most likely the command before a pipe has failed. */
    if (value.size == 0 && !ctl->options.force)
        return err_set(err, -EINVAL, "the value is empty (to store it anyway: --force)");
    if (given == NULL && !str_has_prefix(name, PUBLISH_PASSWORD_PREFIX) && value.size > 0 &&
        memchr(value.text, '\n', value.size) == value.text + value.size - 1)
        print_warning("the value ends in a newline, which is part of it (without one: printf %%s)");
    text.capacity = BASE64_ENCODE_RAW_LENGTH(value.size) + 1;
    text.text = xcalloc(text.capacity, 1);
    base64_encode_raw(text.text, value.size, (const uint8_t *)value.text);
    json_object_set_new(body, ctl->options.dry_run ? "trialValue" : "value", json_string(text.text));
    return proxy_value_check(ctl, name, &value, text.text, err);
}

static void print_outcome(const json_t *answer)
{
    const char *name = ctl_api_text(answer, "name");
    const json_int_t version = ctl_api_number(answer, "version");

    JSON_FOREACH (warning, json_object_get(answer, "warnings"))
        if (json_is_string(warning))
            print_warning("%s", json_string_value(warning));
    if (credential_is_pattern(name))
        print_line("The limit of credentials %s is %s", name,
                   ctl_api_flag(answer, "machinesChanged") ? "changed" : "unchanged");
    else if (ctl_api_flag(answer, "valueChanged"))
        print_line("Credential %s is set (version %" JSON_INTEGER_FORMAT ")", name, version);
    else if (ctl_api_flag(answer, "machinesChanged"))
        print_line("Credential %s keeps its value (version %" JSON_INTEGER_FORMAT
                   "), and has a new list of machines",
                   name, version);
    else
        print_line("Credential %s is unchanged (version %" JSON_INTEGER_FORMAT ")", name, version);
}

static int print_trial(const char *name)
{
    print_line("Credential %s would be set", name);
    return CTL_EXIT_DONE;
}

static int say_unreachable(const struct ctl *ctl, const json_t *unit)
{
    fflush(stdout);
    JSON_FOREACH (machine, json_object_get(unit, "unreachable"))
        if (json_is_string(machine))
            print_error("Unit %s starts with the old value on %s, until fleetd responds there again",
                        ctl_api_text(unit, "name"), json_string_value(machine));
    return ctl->options.no_block ? CTL_EXIT_DONE : CTL_EXIT_UNKNOWN;
}

static int follow(struct ctl *ctl, const json_t *answer)
{
    _cleanup_(goals_done) struct goals goals = {0};
    int code = CTL_EXIT_DONE;

    goals_init(&goals, ctl, ROLLOUT_KIND_RESTART);
    print_outcome(answer);
    JSON_FOREACH (unit, json_object_get(answer, "units")) {
        const char *name = ctl_api_text(unit, "name");
        json_t *revision = json_object_get(unit, "revision");

        if (revision != NULL && ctl->options.no_block)
            print_line("Unit %s is being restarted (fleetctl list-rollouts shows the progress)", name);
        else if (revision != NULL)
            goals_add_rollout(&goals, name, json_integer_value(revision));
        else if (json_object_get(unit, "unreachable") != NULL)
            code = say_unreachable(ctl, unit);
        else if (ctl_api_flag(unit, "outdated"))
            print_line(
                "Unit %s is outdated: it keeps the old value until it is restarted (fleetctl restart %s)",
                name, name);
        else if (ctl_api_flag(answer, "valueChanged"))
            print_line("Unit %s gets the value at its next start", name);
    }
    JSON_FOREACH (name, json_object_get(answer, "moves"))
        if (json_is_string(name)) {
            print_line("Unit %s must leave its machine", json_string_value(name));
            goals_add(&goals, GOAL_MOVED, json_string_value(name));
        }
    fflush(stdout);
    return goals_wait(&goals, code);
}

/* An invalid name is neither printed nor sent: the user may have typed the secret instead. */
static bool check_name(const char *verb, const char *name)
{
    struct err err = {0};

    if (credential_name_or_prefix_check(name, &err) >= 0)
        return true;
    print_error("fleetctl %s: %s", verb, err.text);
    return false;
}

/* Whether the API's socket has refused a process of a unit. Then the unit may have MaySetCredential=. */
static bool may_ask_as_unit(const struct ctl *ctl, int r)
{
    const bool is_locked_out =
        r == -ENOTCONN && access(&OPTIONS_ENDPOINT_DEFAULT[strlen("unix://")], W_OK) < 0;

    return (is_locked_out || ctl_api_status(ctl->api) == 403) &&
           streq(ctl->options.endpoint, OPTIONS_ENDPOINT_DEFAULT) && ctl->options.tunnel == NULL &&
           getenv("INVOCATION_ID") != NULL && access(UNITS_SOCKET, W_OK) == 0;
}

static int set_as_unit(struct ctl *ctl, const char *name, const char *path, const json_t *body)
{
    _cleanup_(json_decrefp) json_t *answer = NULL;
    struct err err = {0};
    int r;

    ctl_api_free(TAKE_PTR(ctl->api));
    free(ctl->options.endpoint);
    ctl->options.endpoint = xstrdup("unix://" UNITS_SOCKET);
    r = ctl_api_new(&ctl->options, &ctl->api, &err);
    if (r >= 0)
        r = ctl_api_call(ctl->api, "PUT", path, body, 0, &answer, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error setting credential %s", name);
    if (ctl->options.dry_run)
        return print_trial(name);
    print_outcome(answer);
    return ctl->options.no_block || ctl->options.no_restart ? CTL_EXIT_DONE : delivery_wait(ctl, name);
}

static int check_level(struct ctl *ctl, json_int_t needed, const char *refusal, struct err *err)
{
    json_int_t level = 0;
    const int r = apply_request_read_level(ctl, &level, err);

    return r < 0 || level >= needed ? r : err_set(err, -EPROTO, "%s", refusal);
}

int credential_set(struct ctl *ctl, const char *name, const char *value)
{
    const bool readmits = ctl->options.readmit.count > 0, is_prefix = credential_is_pattern(name);
    _cleanup_(json_decrefp) json_t *body = json_object(), *answer = NULL;
    _cleanup_(freep) char *escaped = ctl_api_escape(name), *path = xasprintf("credentials/%s", escaped);
    struct err err = {0};
    bool is_unit = false;
    int r;

    if (!check_name("set-credential", name))
        return CTL_EXIT_USAGE;
    if (is_prefix && (ctl->options.file != NULL || (!readmits && ctl->options.only_on.count == 0)))
        return ctl_usage("fleetctl set-credential: a name that ends in \"*\" is a prefix, which takes "
                         "--only-on or --readmit, and no value");
    if (ctl->options.dry_run && (is_prefix || readmits))
        return ctl_usage("fleetctl set-credential: --dry-run checks a value, so it cannot be used with a "
                         "prefix or --readmit");
    r = ctl_api_check_private(ctl->api, &err);
    if (r >= 0 && ctl->options.only_new) { /* An older leader would ignore it, and replace the value. */
        r = check_level(ctl, LEVEL_NEW,
                        "--new requires fleet 3.0.0 or newer on all machines: upgrade them, or omit it",
                        &err);
        /* A unit cannot read the level, but each leader that knows MaySetCredential= knows --new. */
        is_unit = r < 0 && may_ask_as_unit(ctl, r);
        r = is_unit ? 0 : r;
    }
    if (r >= 0 && is_prefix)
        r = check_level(ctl, LEVEL_PREFIX,
                        "a limit for a prefix requires fleet 3.1.0 or newer on all machines: upgrade them, "
                        "or limit each name",
                        &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error setting credential %s", name);
    r = readmits ? add_readmitted(ctl, body) : add_scope(ctl, body);
    if (r != CTL_EXIT_DONE)
        return r;
    json_object_set_new(body, "noRestart", json_boolean(ctl->options.no_restart));
    if (ctl->options.only_new)
        json_object_set_new(body, "onlyNew", json_true());
    if (ctl->options.message != NULL)
        json_object_set_new(body, "message", json_string(ctl->options.message));
    r = readmits || is_prefix ? 0 : add_value(ctl, name, value, body, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error setting credential %s", name);
    if (!is_unit && !ctl->options.no_restart)
        url_probe_before_credential(ctl, name);
    r = is_unit ? 0 : ctl_api_call(ctl->api, "PUT", path, body, 0, &answer, &err);
    if (is_unit || (r < 0 && may_ask_as_unit(ctl, r)))
        return set_as_unit(ctl, name, path, body);
    if (r == -ENOENT)
        r = err_set(&err, -ENOTSUP, TOO_OLD);
    if (r < 0)
        return ctl_fail(&err, r, "Error setting credential %s", name);
    return ctl->options.dry_run ? print_trial(name) : follow(ctl, answer);
}

/* Stores nothing unless the file has all values. An unknown name is not printed, as in check_name(). */
static int set_from_compose(struct ctl *ctl, const struct strlist *names)
{
    _cleanup_(compose_done) struct project p = {0};
    int code = CTL_EXIT_DONE;

    if (ctl->options.file != NULL || ctl->options.readmit.count > 0)
        return ctl_usage("fleetctl set-credential: --compose cannot be combined with --file or --readmit");
    compose_load(&p, ctl->options.compose);
    if (p.error != NULL)
        return ctl_error("Error: %s", p.error);
    for (size_t i = 0; i < names->count; i++) {
        const struct project_credential *credential = name_map_get(&p.credentials, names->items[i]);

        if (credential == NULL || credential->value == NULL)
            return ctl_error("Error: %s has no value for name %zu of this command; if the file or its "
                             "variables have changed, convert it again",
                             ctl->options.compose, i + 1);
    }
    for (size_t i = 0; i < names->count && code == CTL_EXIT_DONE; i++)
        code = credential_set(
            ctl, names->items[i],
            ((struct project_credential *)name_map_get(&p.credentials, names->items[i]))->value);
    return code;
}

int verb_set_credential(struct ctl *ctl, const struct strlist *args)
{
    if (ctl->options.compose != NULL)
        return set_from_compose(ctl, args);
    if (args->count > 1)
        return ctl_usage(
            "fleetctl set-credential: the value cannot be an argument, because other users can see "
            "the command line: use standard input or --file");
    return credential_set(ctl, args->items[0], NULL);
}

static int remove_one(struct ctl *ctl, const char *name)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(name),
                          *path =
                              xasprintf("credentials/%s%s", escaped, ctl->options.force ? "?force=yes" : "");
    struct err err = {0};
    int r = ctl_api_call(ctl->api, "DELETE", path, NULL, 0, NULL, &err);

    if (r == -ENOENT && ctl_api_reason(ctl->api)[0] == '\0')
        r = err_set(&err, -ENOTSUP, TOO_OLD);
    if (r < 0)
        return ctl_fail(&err, r, "Error removing credential %s", name);
    print_line("%s %s is removed", credential_is_pattern(name) ? "The limit of credentials" : "Credential",
               name);
    return CTL_EXIT_DONE;
}

int verb_remove_credential(struct ctl *ctl, const struct strlist *args)
{
    bool has_removed_password = false;
    int code = CTL_EXIT_DONE;

    for (size_t i = 0; i < args->count; i++)
        if (!check_name("remove-credential", args->items[i]))
            return CTL_EXIT_USAGE;
    for (size_t i = 0; i < args->count; i++)
        if (remove_one(ctl, args->items[i]) != CTL_EXIT_DONE)
            code = CTL_EXIT_FAILED;
        else if (str_has_prefix(args->items[i], PUBLISH_PASSWORD_PREFIX))
            has_removed_password = true;
    if (has_removed_password)
        unfit_warn(ctl);
    return code;
}
