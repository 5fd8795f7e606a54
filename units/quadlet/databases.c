/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/databases.h"

#include <fnmatch.h>

#include "base/alloc.h"
#include "units/quadlet/compose_lines.h"

#define DIGITS "0123456789"

/* Another major version of these cannot read the data, or changes it so that the old one cannot. */
#define DATABASES                                                                               \
    "postgres postgresql postgis pgvector timescaledb* mysql* mariadb percona* mongo mongodb* " \
    "elasticsearch opensearch influxdb rabbitmq"

/* The major versions of these have two numbers. */
#define TWO_NUMBERS "mysql* mariadb percona* mongo*"

/* 'patterns' are separated by blanks. */
static bool matches(const char *text, const char *patterns, int flags)
{
    _cleanup_(strlist_done) struct strlist list = {0};

    strlist_add_split(&list, patterns, ' ');
    for (size_t i = 0; i < list.count; i++)
        if (fnmatch(list.items[i], text, flags | FNM_LEADING_DIR) == 0)
            return true;
    return false;
}

bool quadlet_names_data(const char *name)
{
    return matches(name, "*data *data?dir* *datadir *data?path *dbpath *db?path --dir -d", FNM_CASEFOLD);
}

char *quadlet_major_version(const char *image)
{
    _cleanup_(freep) char *repository = quadlet_repository(image);
    const char *tag = image + strlen(repository), *name = basename(image);
    size_t size;

    if (tag[0] != ':')
        tag = "";
    else if (strstr(tag, "pg") != NULL)
        tag = strstr(tag, "pg") + strlen("pg");
    else
        tag++;
    size = strspn(tag, DIGITS);
    if (size == 0)
        return xstrndup(name, strlen(name) - (str_has_suffix(name, ":latest") ? strlen(":latest") : 0));
    if (tag[size] == '.' && matches(basename(repository), TWO_NUMBERS, 0))
        size += 1 + strspn(tag + size + 1, DIGITS);
    return xasprintf("%s:%.*s", basename(repository), (int)size, tag);
}

bool quadlet_is_database(const char *program)
{
    _cleanup_(freep) char *repository = quadlet_repository(program);

    return matches(repository, DATABASES, 0);
}

bool quadlet_tag_spans_majors(const char *image)
{
    _cleanup_(freep) char *program = quadlet_major_version(image), *name = quadlet_repository(program);
    const char *version = program + strlen(name);

    if (!quadlet_is_database(program))
        return false;
    if (version[0] != ':' || strspn(version + 1, DIGITS) == 0)
        return true;
    return matches(name, TWO_NUMBERS, 0) && strchr(version, '.') == NULL;
}

char *quadlet_program(const struct unit_file *file, const struct quadlet *quadlet)
{
    if (quadlet_pulls(quadlet))
        return quadlet_major_version(quadlet->image);
    if (unit_file_get(file, XFLEET_SECTION, RECORD_DATABASE) != NULL)
        return xstrdup(unit_file_last(file, XFLEET_SECTION, RECORD_DATABASE));
    return xstrdup("the built image");
}
