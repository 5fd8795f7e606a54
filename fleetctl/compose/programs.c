/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/programs.h"

#include "fleetctl/builds/builds.h"
#include "fleetctl/compose/record.h"

/* Another major version of these cannot read the data, or changes it so that the old one cannot. */
#define DATABASES                                                                               \
    "postgres postgresql postgis pgvector timescaledb* mysql* mariadb percona* mongo mongodb* " \
    "elasticsearch opensearch influxdb rabbitmq"

bool compose_names_data(struct project *p, const char *name)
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

static bool is_database(struct project *p, const char *program)
{
    return matches_any(project_keep(p, quadlet_repository(program)), DATABASES);
}

/* 'version' may be that of a package, such as 1:11.4.2+maria. The first database of an image counts. */
static void record_database(struct project *p, struct unit_file *unit, const char *name, const char *version)
{
    name = project_label(p, strcasecmp(name, "pg") == 0 ? "postgres" : name);
    version = strchr(version, ':') != NULL ? strchr(version, ':') + 1 : version;
    if (is_database(p, name) && strspn(version, DIGITS) > 0 && !record_has(unit, RECORD_DATABASE, NULL))
        record_add(
            unit, RECORD_DATABASE,
            major_version(p, project_text(p, "%s:%.*s", name, (int)strspn(version, DIGITS "."), version)));
}

void compose_record_image(struct compose *c, const struct compose_unit *new)
{
    struct project *p = &c->project;
    const json_t *settings = builds_settings(c->ctl, new->local),
                 *labels = json_object_get(settings, "Labels");
    bool has_pgdata = false; /* Without it, PG_MAJOR is the version of a client. */

    if (settings == NULL && new->local->image != NULL) { /* It keeps the cluster's image. */
        record_copy(new->file, RECORD_DATABASE, new->draft->stored);
        record_copy(new->file, RECORD_DATA_PATH, new->draft->stored);
    }
    JSON_FOREACH (item, json_object_get(settings, "Env"))
        has_pgdata |= str_has_prefix(json_string_value(item) ?: "", "PGDATA=");
    JSON_FOREACH (item, json_object_get(settings, "Env")) {
        const char *text = json_string_value(item) ?: "";
        char *value = project_text(p, "%s", text), *name = strsep(&value, "=");

        if (value != NULL && matches_any(name, "*_VERSION *_MAJOR") &&
            (has_pgdata || !str_has_prefix(name, "PG_")))
            record_database(p, new->file, project_strip(p, "", name, strrchr(name, '_')), value);
        else if (value != NULL && value[0] == '/' && compose_names_data(p, name) &&
                 text[strspn(text, WORD_CHARACTERS "=/.-")] == '\0')
            record_add(new->file, RECORD_DATA_PATH, text);
    }
    record_database(p, new->file, ctl_api_text(labels, "org.opencontainers.image.title"),
                    ctl_api_text(labels, "org.opencontainers.image.version"));
    record_database(p, new->file, ctl_api_text(labels, "org.label-schema.name"),
                    ctl_api_text(labels, "org.label-schema.version"));
}

static const char *program_of(struct project *p, const struct compose_unit *unit)
{
    if (quadlet_pulls(unit->rules->quadlet))
        return major_version(p, unit->rules->quadlet->image);
    return record_has(unit->file, RECORD_DATABASE, NULL)
               ? unit_file_last(unit->file, XFLEET_SECTION, RECORD_DATABASE)
               : "the built image";
}

void compose_check_program(struct compose *c, const struct compose_unit *old, const struct compose_unit *new)
{
    struct project *p = &c->project;
    const char *before = program_of(p, old), *after = program_of(p, new),
               *host = unit_file_last(old->file, "Container", "HostName");

    /* An import may have saved the same database as an archive, which has no record. */
    if (!streq(before, after) && (is_database(p, before) || (is_database(p, after) && !c->takes_over)))
        compose_object_to_loss(
            c, new,
            project_text(p, "%s has written its data, which %s may not read, or may convert", before, after),
            "keep that image until you have a dump");
    if (str_has_prefix(before, "rabbitmq") && host[0] != '\0' &&
        !streq(host, unit_file_last(new->file, "Container", "HostName")))
        compose_object_to_loss(c, new, "RabbitMQ finds its data by its host name, which changes",
                               project_text(p, "add \"hostname: %s\"", host));
}
