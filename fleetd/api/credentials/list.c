/* SPDX-License-Identifier: Apache-2.0 */
/* GET /credentials: names, versions and users. Nothing here depends on a value, not even on its size. */
#include <config.h>

#include "base/cleanup.h"
#include "fleetd/api/credentials/users.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"

#define NAMES_MAX 1000u /* In each list of a credential. */

/* The name of a credential -> {"units": set of names, "outdated": set of names}. */
static json_t *users_of(json_t *all, const char *name)
{
    if (json_object_get(all, name) == NULL)
        json_object_set_new(all, name, json_pack("{s:{}, s:{}}", "units", "outdated"));
    return json_object_get(all, name);
}

static void add_user(const struct api_request *request, const struct credential_list *prefixes,
                     const struct registry_unit *unit, const struct requirements *requirements, json_t *all)
{
    const struct registry *registry = api_registry(request);
    _cleanup_(credential_list_done) struct credential_list used = {0};

    if (quadlet_pulls(requirements->quadlet) &&
        registry_credential_is_set(registry_credential(registry, QUADLET_REGISTRY_AUTH)))
        json_object_set_new(json_object_get(users_of(all, QUADLET_REGISTRY_AUTH), "units"),
                            registry_history_owner(registry, unit)->name, json_true());
    for (size_t i = 0; i < prefixes->count; i++)
        if (credential_uses_have(&requirements->credentials, prefixes->items[i]->name))
            json_object_set_new(json_object_get(users_of(all, prefixes->items[i]->name), "units"),
                                registry_history_owner(registry, unit)->name, json_true());
    registry_credentials_for(registry, &requirements->credentials, &used);
    for (size_t i = 0; i < used.count; i++) {
        const json_t *users = users_of(all, used.items[i]->name);

        json_object_set_new(json_object_get(users, "units"), registry_history_owner(registry, unit)->name,
                            json_true());
        if (credential_is_outdated(request, used.items[i], unit))
            json_object_set_new(json_object_get(users, "outdated"), unit->name, json_true());
    }
}

static json_t *find_users(const struct api_request *request, const struct credential_list *prefixes)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(api_registry(request), &count);
    json_t *all = json_object();

    for (size_t i = 0; i < count; i++) {
        add_user(request, prefixes, units[i], units[i]->requirements, all);
        if (registry_wanted_content(units[i]) != units[i]->content)
            add_user(request, prefixes, units[i],
                     registry_requirements(units[i], registry_wanted_content(units[i])), all);
    }
    return all;
}

static void set_names(json_t *json, const json_t *users, const char *key, const char *count_key)
{
    json_t *set = json_object_get(users, key), *names = json_array(), *value;
    const char *name;

    json_object_foreach (set, name, value)
        if (json_array_size(names) < NAMES_MAX)
            json_array_append_new(names, json_string(name));
    http_json_set_array(json, key, names);
    http_json_set_count(json, count_key, json_object_size(set));
}

static const char *state_word(const struct registry_credential *credential)
{
    switch (credential->state) {
    case FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_SET: return "set";
    case FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_REMOVED: return "removed";
    case FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_PREFIX: return "prefix";
    default: return "missing";
    }
}

static json_t *credential_json(const struct registry_credential *credential,
                               const struct credential_list *prefixes, const json_t *users)
{
    json_t *json = json_object(), *only_on = json_array(), *lapsed = json_array(), *limited_by = json_array();
    char id[MACHINE_ID_SIZE];

    http_json_set_text(json, "name", credential->name);
    http_json_set_text(json, "state", state_word(credential));
    http_json_set_count(json, "version", credential->version);
    http_json_set_count(json, "changed", credential->wall_ms);
    http_json_set_text(json, "user", credential->user);
    for (size_t i = 0; i < credential->only_on.count; i++) {
        if (scope_is_twin(&credential->only_on, i))
            continue;
        if (scope_is_lapsed(scope_read_entry(credential->only_on.items[i], id)))
            json_array_append_new(lapsed, http_json_text(id));
        json_array_append_new(only_on, http_json_text(id));
    }
    for (size_t i = 0; i < prefixes->count; i++)
        if (prefixes->items[i] != credential &&
            credential_matches(prefixes->items[i]->name, credential->name))
            json_array_append_new(limited_by, json_string(prefixes->items[i]->name));
    http_json_set_array(json, "limitedBy", limited_by);
    http_json_set_array(json, "onlyOn", only_on);
    http_json_set_array(json, "lapsed", lapsed);
    set_names(json, users, "units", "unitCount");
    set_names(json, users, "outdated", "outdatedCount");
    return json;
}

int api_credentials_get(struct api_request *request, struct err *err)
{
    _cleanup_(credential_list_done) struct credential_list all = {0}, prefixes = {0};
    _cleanup_(http_json_decrefp) json_t *users = NULL;
    struct api_page page;

    if (api_request_page(request, &page, err) < 0)
        return -EINVAL;
    registry_list_credentials(api_registry(request), &all);
    registry_list_prefixes(api_registry(request), &prefixes);
    users = all.count > 0 ? find_users(request, &prefixes) : NULL;
    for (size_t i = 0; i < all.count; i++) {
        const struct registry_credential *credential = all.items[i];
        const json_t *own = json_object_get(users, credential->name);

        /* A removed credential matters only to the units that still need it. */
        if ((credential->state != FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_REMOVED || own != NULL) &&
            api_page_wants(&page, credential->name))
            api_page_add(&page, credential_json(credential, &prefixes, own));
    }
    return api_answer_json(request, api_page_end(&page, "credentials"));
}
