/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/applications/remains.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/name_set.h"
#include "fleetd/api/applications/other_data.h"
#include "fleetd/api/credentials/certificates.h"
#include "fleetd/api/credentials/users.h"
#include "fleetd/http/json.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/route_claims.h"
#include "units/name.h"

static json_t *data_json(const struct other_data *other, const char *name, const char *unit)
{
    json_t *json = json_object();

    http_json_set_text(json, "name", name);
    http_json_set_text(json, "unit", unit);
    http_json_set_text(json, "usedBy", other_data_user(other, name));
    return json;
}

/* Whether the data is a volume that Quadlet has named after a file of the unit. No other program has it. */
static bool is_named_after_file(const struct quadlet *quadlet, const char *name)
{
    for (size_t i = 0; quadlet != NULL && i < quadlet->mount_count; i++) {
        const char *source = quadlet->mounts[i].source;
        _cleanup_(freep) char *own = NULL;

        if (!str_has_suffix(source, ".volume"))
            continue;
        own = xasprintf(QUADLET_VOLUME_PREFIX "systemd-%.*s", (int)(strrchr(source, '.') - source), source);
        if (streq(name, own))
            return true;
    }
    return false;
}

/* A home records a directory only after the unit has served with it. A unit that fails may write, too. Before
 * its first process, a directory may still be that of another program. */
static bool is_unrecorded(const struct registry *registry, const struct registry_home *home, const char *name)
{
    const struct registry_unit *unit = registry_unit(registry, home->unit);

    if (unit == NULL || strlist_has(&home->directories, name) ||
        !strlist_has(&unit->requirements->state.directories, name))
        return false;
    return home->stage == HOME_USED ||
           (home->stage == HOME_NEW && is_named_after_file(unit->requirements->quadlet, name));
}

json_t *remains_data_json(const struct registry *registry, const char *id, const struct strlist *units)
{
    _cleanup_(name_set_done) struct name_set listed = {0};
    _cleanup_(other_data_done) struct other_data other;
    json_t *list = json_array();

    other_data_init(&other, registry, id);
    /* Destroyed units and removed replicas have homes, too. */
    for (const struct registry_home *home = registry_first_home(registry); home != NULL;
         home = registry_next_home(registry, home)) {
        const struct strlist *names = home->data.count > 0 ? &home->data : &home->directories;

        if (!application_has_home(registry, id, home))
            continue;
        for (size_t i = 0; i < names->count; i++) {
            json_t *json = data_json(&other, names->items[i], home->unit);

            http_json_set_text(json, "hostname", registry_home_name(registry, home));
            http_json_set_if_true(json, "canClean", strlist_has(&home->directories, names->items[i]));
            http_json_set_if_true(json, "canCleanByName", is_unrecorded(registry, home, names->items[i]));
            http_json_set_if_true(json, "unitDestroyed", home_is_left(registry, home));
            http_json_set_text(json, "leftBy", other_data_leaver(&other, names->items[i], home->machine_id));
            json_array_append_new(list, json);
            name_set_add(&listed, names->items[i]);
        }
    }
    for (size_t i = 0; i < units->count; i++) {
        const struct strlist *names = &registry_unit(registry, units->items[i])->requirements->state.written;

        for (size_t j = 0; j < names->count && !unit_name_is_template(units->items[i]); j++) {
            if (!name_set_has(&listed, names->items[j]))
                json_array_append_new(list, data_json(&other, names->items[j], units->items[i]));
            name_set_add(&listed, names->items[j]);
        }
    }
    return list;
}

/* ---- credentials ---- */

static bool is_proxy(const struct registry_unit *unit)
{
    return credential_is_used_by(unit, CREDENTIAL_ROUTES);
}

/* The proxies and the issuer have the certificate of a site only on behalf of that site. */
static bool has_use_for(const struct registry_unit *unit, const char *name, bool is_certificate)
{
    const struct requirements *wanted = registry_requirements(unit, registry_wanted_content(unit));

    if (is_certificate)
        return credential_is_used_by(unit, name) && !is_proxy(unit);
    return credential_is_used_by(unit, name) || credential_uses_may_set(&wanted->credentials, name) ||
           (streq(name, QUADLET_REGISTRY_AUTH) &&
            (quadlet_pulls(wanted->quadlet) || quadlet_pulls(unit->requirements->quadlet)));
}

/* A proxy loads its credentials for all sites, and which site needs which one is up to the proxy. */
static json_t *credential_json(const struct registry *registry, const char *id, const char *name,
                               bool is_certificate)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(registry, &count);
    const struct registry_unit *unit;
    json_t *json = json_pack("{s:s}", "name", name);
    bool serves_sites = false;

    REGISTRY_FOREACH (unit, registry, INDEX_SET, id)
        serves_sites = serves_sites || (is_proxy(unit) && credential_is_used_by(unit, name));
    for (size_t i = 0; i < count; i++) {
        unit = units[i];
        if ((has_use_for(unit, name, is_certificate) ||
             (serves_sites &&
              registry_requirements(unit, registry_wanted_content(unit))->publish.count > 0)) &&
            !registry_application_has(registry, id, unit->name))
            http_json_set_text(json, "usedBy", registry_history_owner(registry, unit)->name);
    }
    return json;
}

/* Adds the host names of those claims that have HTTPS. */
static void add_secure_names(const struct strlist *claims, struct name_set *ret)
{
    for (size_t i = 0; i < claims->count; i++) {
        _cleanup_(strlist_done) struct strlist words = {0};

        strlist_add_split(&words, claims->items[i], ' ');
        if (streq(words.items[CLAIM_SCHEME], "https"))
            name_set_add(ret, words.items[CLAIM_NAME]);
    }
}

/* The issuer's credential for a host name. The caller owns the text. */
static char *certificate_of(const char *host)
{
    return xasprintf(CERTIFICATE_ISSUED_PREFIX "%s%s", host[0] == '*' ? "_" : "", host + (host[0] == '*'));
}

/* Notes the units of other applications whose URLs need one of the certificates. A wildcard also serves the
 * names below it. */
static void find_other_sites(const struct registry *registry, const char *id, json_t *certificates)
{
    _cleanup_(strlist_done) struct strlist claims = {0};
    const struct registry_unit *unit;

    registry_index_add_keys(registry, INDEX_ROUTES, &claims);
    for (size_t i = 0; i < claims.count; i++) {
        _cleanup_(freep) char *host = xstrndup(claims.items[i], strcspn(claims.items[i], " ")),
                              *own = certificate_of(host),
                              *wild = xasprintf(CERTIFICATE_ISSUED_PREFIX "_%s", strchr(host, '.') ?: "");
        json_t *const needed[] = {json_object_get(certificates, own), json_object_get(certificates, wild)};

        for (size_t j = 0; j < ARRAY_SIZE(needed); j++)
            if (needed[j] != NULL && strstr(claims.items[i], " https ") != NULL)
                REGISTRY_FOREACH (unit, registry, INDEX_ROUTES, claims.items[i])
                    if (!registry_application_has(registry, id, unit->name))
                        http_json_set_text(needed[j], "usedBy", unit->name);
    }
}

/* The proxies load the certificates of the application's URLs, so none of its units names them. */
static void add_certificates(const struct registry *registry, const char *id, const struct strlist *units,
                             const struct name_set *listed, json_t *list)
{
    _cleanup_(strlist_done) struct strlist claims = {0};
    _cleanup_(name_set_done) struct name_set hosts = {0};
    _cleanup_(http_json_decrefp) json_t *certificates = json_object();

    for (size_t i = 0; i < units->count; i++)
        route_add_claims(registry_unit(registry, units->items[i]), &claims);
    add_secure_names(&claims, &hosts);
    NAME_SET_FOREACH (host, &hosts) {
        _cleanup_(freep) char *name = certificate_of(host->name);

        if (!registry_credential_is_set(registry_credential(registry, name)) || name_set_has(listed, name))
            continue;
        json_object_set_new(certificates, name, credential_json(registry, id, name, true));
        json_array_append(list, json_object_get(certificates, name));
    }
    if (json_object_size(certificates) > 0)
        find_other_sites(registry, id, certificates);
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
    NAME_SET_FOREACH (entry, &names)
        json_array_append_new(list, credential_json(registry, id, entry->name, false));
    add_certificates(registry, id, units, &names, list);
    return list;
}
