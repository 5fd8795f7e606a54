/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/programs.h"

#include "fleetctl/client/api.h"
#include "fleetctl/quadlet/compose_record.h"

/* Another major version of these cannot read the data, or changes it so that the old one cannot. */
#define DATABASES                                                                               \
    "postgres postgresql postgis pgvector timescaledb* mysql* mariadb percona* mongo mongodb* " \
    "elasticsearch opensearch influxdb rabbitmq"

bool programs_names_data(struct project *p, const char *name)
{
    return matches_any(project_lower(p, name),
                       "*data *data?dir* *datadir *data?path *dbpath *db?path --dir -d");
}

/* "postgres:17" for docker.io/library/postgres:17.2-alpine. A tag such as 0.8-pg17 has the version behind
 * "pg". An image without a version keeps its tag and digest, because any other one may be newer. */
static const char *major_version(struct project *p, const char *image)
{
    const char *repository = project_keep(p, quadlet_repository(image)), *tag = image + strlen(repository);
    size_t size;

    tag = tag[0] != ':' ? "" : strstr(tag, "pg") != NULL ? strstr(tag, "pg") + strlen("pg") : tag + 1;
    size = strspn(tag, DIGITS);
    if (size == 0)
        return project_strip(p, "", basename(image), ":latest");
    if (tag[size] == '.' && matches_any(basename(repository), "mysql* mariadb percona* mongo*"))
        size += 1 + strspn(tag + size + 1, DIGITS); /* Their major versions have two numbers. */
    return project_text(p, "%s:%.*s", basename(repository), (int)size, tag);
}

bool programs_is_database(const char *program)
{
    _cleanup_(freep) char *repository = quadlet_repository(program);

    return matches_any(repository, DATABASES);
}

/* 'version' may be that of a package, such as 1:11.4.2+maria. The first database of an image counts. */
static void record_database(struct project *p, struct unit_file *unit, const char *name, const char *version)
{
    name = project_label(p, strcasecmp(name, "pg") == 0 ? "postgres" : name);
    version = strchr(version, ':') != NULL ? strchr(version, ':') + 1 : version;
    if (programs_is_database(name) && strspn(version, DIGITS) > 0 && !record_has(unit, RECORD_DATABASE, NULL))
        record_add(
            unit, RECORD_DATABASE,
            major_version(p, project_text(p, "%s:%.*s", name, (int)strspn(version, DIGITS "."), version)));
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
        else if (value != NULL && value[0] == '/' && programs_names_data(p, name) &&
                 text[strspn(text, WORD_CHARACTERS "=/.-")] == '\0')
            record_add(unit, RECORD_DATA_PATH, text);
    }
    record_database(p, unit, ctl_api_text(labels, "org.opencontainers.image.title"),
                    ctl_api_text(labels, "org.opencontainers.image.version"));
    record_database(p, unit, ctl_api_text(labels, "org.label-schema.name"),
                    ctl_api_text(labels, "org.label-schema.version"));
}

const char *programs_of_unit(struct project *p, const struct compose_unit *unit)
{
    if (quadlet_pulls(unit->rules->quadlet))
        return major_version(p, unit->rules->quadlet->image);
    return record_has(unit->file, RECORD_DATABASE, NULL)
               ? unit_file_last(unit->file, XFLEET_SECTION, RECORD_DATABASE)
               : "the built image";
}
