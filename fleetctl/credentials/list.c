/* SPDX-License-Identifier: Apache-2.0 */
/* list-credentials. */
#include <config.h>

#include <string.h>

#include "fleetctl/output/listing.h"
#include "fleetctl/verbs.h"
#include "units/requirements.h"

#define SHORT_ID_SIZE 8

/* A lapsed entry has no host name, because that is now the name of another installation. */
static char *cell_only_on(struct ctl *ctl, const json_t *entity)
{
    struct strbuf text = {0};
    const json_t *id;
    size_t i;

    json_array_foreach (json_object_get(entity, "onlyOn"), i, id) {
        const char *whole = json_string_value(id), *comma = i > 0 ? "," : "";

        if (whole != NULL && ctl_api_contains(json_object_get(entity, "lapsed"), id))
            strbuf_addf(&text, "%s%.*s(lapsed)", comma,
                        ctl->options.full ? (int)strlen(whole) : SHORT_ID_SIZE, whole);
        else if (whole != NULL)
            strbuf_addf(&text, "%s%s", comma, ctl->options.full ? whole : ctl_hostname(ctl, whole));
    }
    JSON_FOREACH (prefix, json_object_get(entity, "limitedBy"))
        if (json_is_string(prefix))
            strbuf_addf(&text, "%s%s", text.size > 0 ? "&" : "", json_string_value(prefix));
    return strbuf_take(&text);
}

/* The API cuts long lists, and has their lengths at 'count_key'. */
static char *join_names(const json_t *entity, const char *key, const char *count_key)
{
    const json_t *names = json_object_get(entity, key), *name;
    struct strbuf text = {0};
    size_t i;

    json_array_foreach (names, i, name)
        if (json_is_string(name))
            strbuf_addf(&text, "%s%s", i > 0 ? "," : "", json_string_value(name));
    if (ctl_api_number(entity, count_key) > (json_int_t)json_array_size(names))
        strbuf_add(&text, ",...");
    return strbuf_take(&text);
}

static char *cell_units(struct ctl *ctl, const json_t *entity)
{
    return join_names(entity, "units", "unitCount");
}

static char *cell_outdated(struct ctl *ctl, const json_t *entity)
{
    return join_names(entity, "outdated", "outdatedCount");
}

/* The API leaves out empty members. */
static json_t *to_json(struct ctl *ctl, const json_t *entity)
{
    json_t *json = json_pack("{s:s, s:[], s:[], s:[]}", "user", "", "onlyOn", "units", "outdated");

    json_object_update(json, (json_t *)entity);
    return json;
}

static bool selects_credential(const struct ctl *ctl, const struct strlist *args, const json_t *entity)
{
    return args->count == 0 || requirements_glob_any(args, ctl_api_text(entity, "name"));
}

static const struct listing_field fields[] = {
    {"name", CELL_TEXT, .key = "name"},     {"version", CELL_NUMBER, .key = "version"},
    {"state", CELL_TEXT, .key = "state"},   {"changed", CELL_TIME, .key = "changed"},
    {"only-on", .compute = cell_only_on},   {"units", .compute = cell_units},
    {"outdated", .compute = cell_outdated}, {"user", CELL_TEXT, .key = "user"},
};

const struct listing credentials_listing = {
    LISTING_FIELDS(fields),
    .default_fields = "name,version,state,changed,only-on,units,outdated",
    .terminal_fields = "name,version,state,changed?,only-on,units,outdated",
    .to_json = to_json,
    .resource = "credentials",
    .key = "credentials",
    .subject = "credentials",
    .too_old = "the leader's fleetd is too old for credentials; upgrade all hosts",
    .selects = selects_credential,
};
