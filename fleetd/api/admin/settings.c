/* SPDX-License-Identifier: Apache-2.0 */
/* GET and PATCH /settings: the cluster's settings, which are in the table of
 * raftstore/registry/settings.h. All changes of a request are checked before the first is made; they
 * become one command. */
#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/network.h"
#include "fleetd/api/homes/homes.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "fleetd/journal/message_ids.h"
#include "fleetd/scheduler/problems/problems.h"
#include "protocol/limits.h"

#define PENDING_MAX 10u /* Machines that a response names. */

/* ---- reading ---- */

static json_t *setting_json(const struct registry *registry, enum setting_id id)
{
    const struct setting *row = settings_row(id);
    _cleanup_(freep) char *value = registry_setting_text(registry, id), *fallback = settings_fallback(id),
                          *limits = settings_limits(id);
    json_t *json = json_object();

    http_json_set_text(json, "name", row->name);
    json_object_set_new(json, "value", http_json_text(value)); /* Even an empty one. */
    json_object_set_new(json, "default", http_json_text(fallback));
    http_json_set_text(json, "limits", limits);
    http_json_set_text(json, "meaning", row->meaning);
    return json;
}

/* Adds settings that only a newer version knows: they take effect if a host of that version leads. */
static void add_unknown(const struct registry *registry, json_t *list)
{
    size_t count;
    const struct registry_setting *settings = registry_settings(registry, &count);
    enum setting_id id;

    for (size_t i = 0; i < count; i++) {
        json_t *json;

        if (settings_find(settings[i].name, &id))
            continue;
        json = json_object();
        http_json_set_text(json, "name", settings[i].name);
        http_json_set_text(json, "value", settings[i].value);
        http_json_set_text(json, "meaning", "(Set by a newer fleetd; unknown to this version)");
        json_array_append_new(list, json);
    }
}

/* Names the machines that may not follow private_ports yet. */
static void add_pending(const struct api_request *request, json_t *setting)
{
    size_t count, pending = 0;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);
    json_t *list = json_array();

    for (size_t i = 0; i < count; i++) {
        const char *obstacle = scheduler_ports_obstacle(api_scheduler(request), machines[i]);

        if (obstacle != NULL && pending++ < PENDING_MAX)
            json_array_append_new(list, json_sprintf("%s: %s", machines[i]->hostname, obstacle));
    }
    if (pending > PENDING_MAX)
        json_array_append_new(list, json_sprintf("and %zu more machines", pending - PENDING_MAX));
    http_json_set_array(setting, "pending", list);
}

static json_t *settings_json(const struct api_request *request)
{
    const struct registry *registry = api_registry(request);
    json_t *json = json_object(), *list = json_array();

    for (size_t i = 0; i < SETTING_COUNT; i++)
        json_array_append_new(list, setting_json(registry, (enum setting_id)i));
    if (scheduler_leads(api_scheduler(request)))
        add_pending(request, json_array_get(list, SETTING_PRIVATE_PORTS));
    add_unknown(registry, list);
    http_json_set_array(json, "settings", list);
    return json;
}

int api_settings_get(struct api_request *request, struct err *err)
{
    return api_answer_json(request, settings_json(request));
}

/* ---- changing ---- */

/* The requested changes; 'given' has one entry for each setting. */
struct change {
    bool given[SETTING_COUNT], reset[SETTING_COUNT];
    char *values[SETTING_COUNT];
};

static void change_free(void *data)
{
    struct change *change = data;

    for (size_t i = 0; i < SETTING_COUNT; i++)
        free(change->values[i]);
    free(change);
}

static int refuse_unknown(const char *name, struct err *err)
{
    struct strbuf known = {0};

    if (strlen(name) > SETTING_NAME_MAX)
        return err_set(err, -EINVAL, "a setting's name has at most %u bytes", SETTING_NAME_MAX);
    for (size_t i = 0; i < SETTING_COUNT; i++)
        strbuf_addf(&known, "%s%s",
                    i == 0                  ? ""
                    : i + 1 < SETTING_COUNT ? ", "
                                            : " and ",
                    settings_row((enum setting_id)i)->name);
    err_set(err, -EINVAL, "there is no setting \"%s\"; the settings are %s", name, known.text);
    strbuf_done(&known);
    return -EINVAL;
}

/* Reads a value: a string, a whole number, or null for the default. */
static int read_value(enum setting_id id, const json_t *json, struct change *change, struct err *err)
{
    _cleanup_(freep) char *number = NULL;
    const char *text = json_string_value(json);
    uint64_t count;
    int r = 0;

    if (text == NULL && http_json_is_count(json, &count))
        text = number = xasprintf("%" PRIu64, count);
    free(TAKE_PTR(change->values[id])); /* JSON may have a key twice. */
    if (json_is_null(json))
        change->values[id] = settings_fallback(id);
    else if (text == NULL)
        r = err_set(err, -EINVAL, "the value must be a string, a whole number, or null for its default");
    else
        r = settings_normalise(id, text, &change->values[id], err);
    if (r < 0)
        return err_prefix(err, r, "%s", settings_row(id)->name);
    change->given[id] = true;
    change->reset[id] = json_is_null(json);
    return 0;
}

static int change_read(const Fleet__ApiRequest *message, struct change *change, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    int r = http_json_parse_object(message->body.data, message->body.len, &body, err);
    json_t *settings, *value;
    enum setting_id id;
    const char *name;

    if (r < 0)
        return err_prefix(err, r, "unable to decode body");
    settings = http_json_get(body, "settings");
    if (settings != NULL && !json_is_object(settings))
        return err_set(err, -EINVAL, "unable to decode body: \"settings\" must be an object");
    if (json_object_size(settings) == 0)
        return err_set(err, -EINVAL, "no settings are given");
    json_object_foreach (settings, name, value) {
        if (!settings_find(name, &id))
            return refuse_unknown(name, err);
        r = read_value(id, value, change, err);
        if (r < 0)
            return r;
    }
    return 0;
}

/* Connections to an address in the network of the services would not reach the machine that has it. */
static int check_network(const struct registry *registry, const char *value, struct err *err)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);
    _cleanup_(strlist_done) struct strlist routes = {0};
    struct network network;

    if (value != NULL && *value == '\0')
        registry_index_add_keys(registry, INDEX_ROUTES, &routes);
    if (routes.count > 0)
        return err_set(err, -EINVAL,
                       "service_network: units with Publish= need it (fleetctl list-services); remove those "
                       "lines first");
    if (value == NULL || *value == '\0' || network_parse(value, &network, err) < 0)
        return 0;
    for (size_t i = 0; i < count; i++) {
        if (machines[i]->public_ip[0] != '\0' &&
            (strchr(machines[i]->public_ip, ':') != NULL) != (strchr(value, ':') != NULL))
            return err_set(
                err, -EINVAL,
                "service_network: %s has the address %s, and connections to an address of %s could not "
                "reach it: choose a network of the same kind",
                machines[i]->hostname, machines[i]->public_ip, value);
    }
    for (size_t i = 0; i < count; i++) {
        _cleanup_(freep) char *own =
            network_find(&network, machines[i]->public_ip, machines[i]->cluster_address);

        if (own != NULL)
            return err_set(
                err, -EINVAL,
                "service_network: %s is the address of %s: choose a network that nothing else uses", own,
                machines[i]->hostname);
    }
    return 0;
}

static int change_applied(struct api_request *request, struct err *err)
{
    const struct change *change = request->work;
    json_t *json = settings_json(request);

    for (size_t i = 0; i < SETTING_COUNT; i++)
        if (change->given[i])
            log_message(LOG_NOTICE, log_fields(MESSAGE_SETTING), "Cluster setting %s changed to \"%s\"",
                        settings_row((enum setting_id)i)->name, change->values[i]);
    if (change->given[SETTING_STICKY_STATE])
        api_home_warn_of_setting(json, api_registry(request));
    return api_answer_json(request, json);
}

static int change_propose(struct api_request *request, const struct change *change)
{
    Fleet__ChangeSettings body = FLEET__CHANGE_SETTINGS__INIT;
    Fleet__Setting settings[SETTING_COUNT], *list[SETTING_COUNT];

    for (size_t i = 0; i < SETTING_COUNT; i++) {
        Fleet__Setting *setting = &settings[body.n_changes];

        if (!change->given[i])
            continue;
        if (i == SETTING_VOTERS) { /* It has its own field, which older versions know. */
            body.voters = (uint32_t)strtoul(change->values[i], NULL, 10);
            continue;
        }
        fleet__setting__init(setting);
        setting->name = (char *)settings_row((enum setting_id)i)->name;
        setting->value = change->values[i];
        setting->reset = change->reset[i];
        list[body.n_changes++] = setting;
    }
    body.changes = list;
    return api_propose(request, &body.base, change_applied);
}

int api_settings_patch(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    struct change *change = api_work_new(request, sizeof *change, change_free);
    int r = change_read(message, change, err);

    if (r >= 0)
        r = check_network(api_registry(request), change->values[SETTING_SERVICE_NETWORK], err);
    if (r < 0)
        return r;
    if (api_earlier(request) != NULL)
        return api_answer_earlier(request, api_settings_get);
    return change_propose(request, change);
}
