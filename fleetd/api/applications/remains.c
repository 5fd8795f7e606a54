/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/applications/remains.h"

#include "base/name_set.h"
#include "fleetd/api/credentials/users.h"
#include "fleetd/http/json.h"
#include "raftstore/registry/applications.h"
#include "units/name.h"

static json_t *data_json(const struct registry *registry, const char *id, const char *name, const char *unit)
{
    json_t *json = json_object();
    const struct registry_unit *user;

    http_json_set_text(json, "name", name);
    http_json_set_text(json, "unit", unit);
    REGISTRY_FOREACH (user, registry, INDEX_DATA, name)
        if (!registry_application_has(registry, id, user->name))
            http_json_set_text(json, "usedBy", user->name);
    return json;
}

json_t *remains_data_json(const struct registry *registry, const char *id, const struct strlist *units)
{
    _cleanup_(name_set_done) struct name_set listed = {0};
    json_t *list = json_array();

    /* Removed replicas have homes, too. */
    for (const struct registry_home *home = registry_first_home(registry); home != NULL;
         home = registry_next_home(registry, home)) {
        const struct strlist *names = home->data.count > 0 ? &home->data : &home->directories;

        if (!registry_application_has(registry, id, home->unit))
            continue;
        for (size_t i = 0; i < names->count; i++) {
            json_t *json = data_json(registry, id, names->items[i], home->unit);

            http_json_set_text(json, "hostname", registry_home_name(registry, home));
            http_json_set_if_true(json, "canClean", strlist_has(&home->directories, names->items[i]));
            json_array_append_new(list, json);
            name_set_add(&listed, names->items[i]);
        }
    }
    for (size_t i = 0; i < units->count; i++) {
        const struct strlist *names = &registry_unit(registry, units->items[i])->requirements->state.written;

        for (size_t j = 0; j < names->count && !unit_name_is_template(units->items[i]); j++) {
            if (!name_set_has(&listed, names->items[j]))
                json_array_append_new(list, data_json(registry, id, names->items[j], units->items[i]));
            name_set_add(&listed, names->items[j]);
        }
    }
    return list;
}

json_t *remains_credentials_json(const struct registry *registry, const char *id, const struct strlist *units)
{
    _cleanup_(name_set_done) struct name_set names = {0};
    json_t *list = json_array();

    for (size_t i = 0; i < units->count; i++) {
        _cleanup_(credential_list_done) struct credential_list used = {0};

        registry_credentials_for(registry,
                                 &registry_unit(registry, units->items[i])->requirements->credentials, &used);
        for (size_t j = 0; j < used.count; j++)
            if (registry_credential_is_set(used.items[j]))
                name_set_add(&names, used.items[j]->name);
    }
    NAME_SET_FOREACH (entry, &names) {
        _cleanup_(strlist_done) struct strlist users = {0};
        json_t *json = json_pack("{s:s}", "name", entry->name);

        credential_add_users(registry, entry->name, &users);
        for (size_t i = 0; i < users.count; i++)
            if (!registry_application_has(registry, id, users.items[i]))
                http_json_set_text(json, "usedBy", users.items[i]);
        json_array_append_new(list, json);
    }
    return list;
}
