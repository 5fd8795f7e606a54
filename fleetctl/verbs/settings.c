/* SPDX-License-Identifier: Apache-2.0 */
/* list-settings and set: the settings of the whole cluster. The cluster checks names and values. */
#include <config.h>

#include <errno.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/network.h"
#include "base/times.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/overview/unfit.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/retry.h"

#define APPLY_MS 20000u /* How long the machines may take to follow a setting. */
#define POLL_MS  200u
#define TOO_OLD  "the leader's fleetd is too old for cluster settings; upgrade it"

static json_t *setting_to_json(struct ctl *ctl, const json_t *entity)
{
    return json_pack("{s:s, s:s, s:s, s:s, s:s}", "name", ctl_api_text(entity, "name"), "value",
                     ctl_api_text(entity, "value"), "default", ctl_api_text(entity, "default"), "limits",
                     ctl_api_text(entity, "limits"), "meaning", ctl_api_text(entity, "meaning"));
}

static const struct listing_field fields[] = {
    {"name", CELL_TEXT, .key = "name"},       {"value", CELL_TEXT, .key = "value"},
    {"default", CELL_TEXT, .key = "default"}, {"limits", CELL_TEXT, .key = "limits"},
    {"meaning", CELL_TEXT, .key = "meaning"},
};

const struct listing settings_listing = {
    LISTING_FIELDS(fields),     .default_fields = "name,value,default,meaning",
    .to_json = setting_to_json, .resource = "settings",
    .key = "settings",          .subject = "the cluster's settings",
    .too_old = TOO_OLD,
};

/* Prints the error. An older fleetd, which had no settings, answers with -ENOENT. */
static int fail(struct err *err, int code, const char *what)
{
    if (code == -ENOENT)
        err_set(err, code, TOO_OLD);
    return ctl_fail(err, code, "%s", what);
}

/* Parses NAME=VALUE, or NAME= for the default. */
static int read_assignment(const char *arg, json_t *values)
{
    const char *equals = strchr(arg, '=');
    _cleanup_(freep) char *name = equals != NULL ? xstrndup(arg, (size_t)(equals - arg)) : NULL;
    json_t *value;

    if (name == NULL || name[0] == '\0')
        return ctl_usage("\"%s\" is not NAME=VALUE", arg);
    if (json_object_get(values, name) != NULL)
        return ctl_usage("%s is given twice", name);
    value = equals[1] == '\0' ? json_null() : json_string(equals + 1);
    if (value == NULL || json_object_set_new(values, name, value) < 0)
        return ctl_usage("A setting is not valid UTF-8");
    return CTL_EXIT_DONE;
}

static void say_each(const json_t *values, const json_t *reply)
{
    JSON_FOREACH (setting, json_object_get(reply, "settings")) {
        const char *name = ctl_api_text(setting, "name");

        if (json_object_get(values, name) != NULL)
            print_line("%s=%s", name, ctl_api_text(setting, "value"));
    }
    fflush(stdout);
}

/* A public network is allowed, because the user may own it. */
static void warn_of_public_network(const char *text)
{
    struct network network;

    if (network_parse(text, &network, NULL) == 0 && !network_is_private(&network))
        print_warning("%s is not a private network, so the machines can no longer reach public hosts "
                      "in it; unless you own it, choose a network such as 10.96.0.0/16 or fd00:96::/112",
                      text);
}

/* The machines that do not follow one of the changed settings yet, with their reasons. Borrowed. */
static const json_t *find_pending(const json_t *values, const json_t *list, const char **ret_name)
{
    JSON_FOREACH (setting, list) {
        const json_t *pending = json_object_get(setting, "pending");

        *ret_name = ctl_api_text(setting, "name");
        if (json_object_get(values, *ret_name) != NULL && json_array_size(pending) > 0)
            return pending;
    }
    return NULL;
}

static int wait_for_machines(struct ctl *ctl, const json_t *values, json_t *reply)
{
    _cleanup_(json_decrefp) json_t *list = json_incref(json_object_get(reply, "settings"));
    const uint64_t end_ms = now_ms() + APPLY_MS;
    const json_t *pending;
    struct err err = {0};
    const char *name;

    while ((pending = find_pending(values, list, &name)) != NULL && now_ms() < end_ms &&
           pause_ms(POLL_MS) >= 0) {
        int r;

        json_decref(TAKE_PTR(list));
        r = ctl_read_all(ctl, "settings", "settings", false, &list, &err);
        if (r < 0)
            return fail(&err, r, "The setting is stored, but whether the machines follow it is unknown");
    }
    if (pending == NULL)
        return CTL_EXIT_DONE;
    print_error(
        "%s is stored, but not all machines follow it yet. They keep trying; repeat this command to check:",
        name);
    JSON_FOREACH (machine, pending)
        print_error("  %s", json_string_value(machine) ?: "");
    return CTL_EXIT_FAILED;
}

/* Takes the settings that differ from their defaults out of 'values'. */
static int keep_changed(struct ctl *ctl, json_t *values, struct err *err)
{
    _cleanup_(json_decrefp) json_t *list = NULL;
    const int r = ctl_read_all(ctl, "settings", "settings", false, &list, err);

    JSON_FOREACH (setting, list) {
        const char *name = ctl_api_text(setting, "name"), *value = ctl_api_text(setting, "value");

        if (!streq(value, ctl_api_text(setting, "default")) && json_object_del(values, name) == 0)
            print_line("%s=%s is kept", name, value);
    }
    return r;
}

int verb_set(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *values = json_object(), *body = NULL, *reply = NULL;
    struct err err = {0};
    int r;

    for (size_t i = 0; i < args->count; i++) {
        r = read_assignment(args->items[i], values);
        if (r != CTL_EXIT_DONE)
            return r;
    }
    r = ctl->options.only_new ? keep_changed(ctl, values, &err) : 0;
    if (r < 0)
        return fail(&err, r, "Error retrieving the cluster's settings");
    if (json_object_size(values) == 0)
        return CTL_EXIT_DONE;
    body = json_pack("{s:O}", "settings", values);
    r = ctl_api_call(ctl->api, "PATCH", "settings", body, 0, &reply, &err);
    if (r < 0)
        return fail(&err, r, "Error changing the cluster's settings");
    say_each(values, reply);
    JSON_FOREACH (warning, json_object_get(reply, "warnings"))
        print_warning("%s", json_string_value(warning) ?: "");
    warn_of_public_network(ctl_api_text(values, "service_network"));
    /* The leader's warnings about a setting name the same units. */
    if (json_object_size(values) > 1 || json_array_size(json_object_get(reply, "warnings")) == 0)
        unfit_warn(ctl);
    return wait_for_machines(ctl, values, reply);
}
