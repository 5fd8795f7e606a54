/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/programs.h"

#include "fleetctl/client/api.h"
#include "fleetctl/quadlet/compose_record.h"
#include "units/quadlet/databases.h"

/* 'version' may be that of a package, such as 1:11.4.2+maria. The first database of an image counts. */
static void record_database(struct project *p, struct unit_file *unit, const char *name, const char *version)
{
    name = project_label(p, strcasecmp(name, "pg") == 0 ? "postgres" : name);
    version = strchr(version, ':') != NULL ? strchr(version, ':') + 1 : version;
    if (quadlet_is_database(name) && strspn(version, DIGITS) > 0 && !record_has(unit, RECORD_DATABASE, NULL))
        record_add(unit, RECORD_DATABASE,
                   project_keep(p, quadlet_major_version(project_text(
                                       p, "%s:%.*s", name, (int)strspn(version, DIGITS "."), version))));
}

void programs_record_image(struct project *p, const json_t *settings, struct unit_file *unit)
{
    const json_t *labels = json_object_get(settings, "Labels");
    bool has_pgdata = false; /* Without it, PG_MAJOR is the version of a client. */

    JSON_FOREACH (item, json_object_get(settings, "Env"))
        has_pgdata |= str_has_prefix(json_string_value(item) ?: "", "PGDATA=");
    JSON_FOREACH (item, json_object_get(settings, "Env")) {
        const char *text = json_string_value(item) ?: "";
        char *value = project_text(p, "%s", text), *name = strsep(&value, "=");

        if (value != NULL && matches_any(name, "*_VERSION *_MAJOR") &&
            (has_pgdata || !str_has_prefix(name, "PG_")))
            record_database(p, unit, project_strip(p, "", name, strrchr(name, '_')), value);
        else if (value != NULL && value[0] == '/' && quadlet_names_data(name) &&
                 text[strspn(text, WORD_CHARACTERS "=/.-")] == '\0')
            record_add(unit, RECORD_DATA_PATH, text);
    }
    record_database(p, unit, ctl_api_text(labels, "org.opencontainers.image.title"),
                    ctl_api_text(labels, "org.opencontainers.image.version"));
    record_database(p, unit, ctl_api_text(labels, "org.label-schema.name"),
                    ctl_api_text(labels, "org.label-schema.version"));
}
