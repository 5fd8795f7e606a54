/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/applications.h"

#include <assert.h>

#include "base/alloc.h"
#include "units/directory/repository.h"
#include "units/directory/starts.h"
#include "units/name.h"

char *application_store_directory(const char *directory, const char *marks)
{
    const char *separator = marks[0] != '\0' ? "\n" : "";
    const size_t size = strlen(marks) + strlen(separator) + strlen(directory);

    assert(strlen(marks) < APPLICATION_DIRECTORY_MAX);
    if (size > APPLICATION_DIRECTORY_MAX) {
        directory += size - APPLICATION_DIRECTORY_MAX;
        directory = strchr(directory, '/') ?: directory;
    }
    return xasprintf("%s%s%s", marks, separator, directory);
}

const char *application_directory(const char *stored)
{
    const char *separator =
        stored != NULL ? memchr(stored, '\n', strnlen(stored, REPOSITORY_MARKS_SIZE_MAX)) : NULL;

    return separator != NULL ? separator + 1 : stored;
}

const char *application_name(const char *directory)
{
    const char *slash = strrchr(directory, '/');

    return slash != NULL ? slash + 1 : directory;
}

static const char *last_two_names(const char *directory)
{
    const char *names = application_name(directory);

    for (names -= names > directory; names > directory && names[-1] != '/';)
        names--;
    return names;
}

bool application_names_agree(const char *directory, const char *other, bool is_prefixed)
{
    return is_prefixed ? streq(last_two_names(directory), last_two_names(other))
                       : streq(application_name(directory), application_name(other));
}

bool application_may_be_same(const char *stored, const char *other, bool is_prefixed)
{
    const char *a = application_directory(stored), *b = application_directory(other);
    _cleanup_(freep) char *marks = xstrndup(stored, (size_t)(a - stored) - (a != stored)),
                          *other_marks = xstrndup(other, (size_t)(b - other) - (b != other));

    if (a[0] == '/' && b[0] == '/')
        return application_names_agree(a, b, is_prefixed);
    return streq(a, b) && repository_compare(marks, other_marks) != REPOSITORY_OTHER;
}

const struct registry_unit *registry_application_member(const struct registry *registry, const char *unit)
{
    const struct registry_unit *own = registry_unit(registry, unit);
    _cleanup_(freep) char *template = own == NULL || own->set == 0 ? unit_name_template(unit) : NULL;

    return (template != NULL ? registry_unit(registry, template) : NULL) ?: own;
}

void registry_application_of(const struct registry *registry, const char *unit,
                             char ret[REGISTRY_SET_KEY_SIZE])
{
    const struct registry_unit *member = registry_application_member(registry, unit);

    ret[0] = '\0';
    if (member != NULL && member->set != 0)
        registry_set_key(member->set, ret);
}

bool registry_application_has(const struct registry *registry, const char *id, const char *unit)
{
    char own[REGISTRY_SET_KEY_SIZE];

    registry_application_of(registry, unit, own);
    return own[0] != '\0' && streq(own, id);
}

bool registry_application_matches(const struct registry *registry, const char *pattern, const char *unit)
{
    _cleanup_(freep) char *id = str_has_suffix(pattern, "/") ? xstrndup(pattern, strlen(pattern) - 1) : NULL;

    return id != NULL && registry_application_has(registry, id, unit);
}

const char *registry_application_directory(const struct registry *registry, const char *id)
{
    const struct registry_unit *unit;

    /* A unit has none if its file was removed before the upgrade. */
    REGISTRY_FOREACH (unit, registry, INDEX_SET, id)
        if (unit->directory != NULL)
            return application_directory(unit->directory);
    return NULL;
}

/* Marks are only added, so the unit that was applied last has the most. */
char *registry_application_marks(const struct registry *registry, const char *id)
{
    const struct registry_unit *unit;
    const char *most = "";

    REGISTRY_FOREACH (unit, registry, INDEX_SET, id)
        if (unit->directory != NULL && application_directory(unit->directory) != unit->directory &&
            strcspn(unit->directory, "\n") > strcspn(most, "\n"))
            most = unit->directory;
    return xstrndup(most, strcspn(most, "\n"));
}

/* Leaves out the instances that were applied with a file of their own. */
static void add_instances(const struct registry *registry, const char *template, struct strlist *to)
{
    _cleanup_(freep) char *prefix = xstrndup(template, strcspn(template, "@") + 1);
    struct ordered_cursor at = registry_index_seek(registry, INDEX_ALL, "", prefix);
    const struct registry_unit *unit;

    while ((unit = ordered_next_pointer(&at)) != NULL && str_has_prefix(unit->name, prefix))
        if (unit->set == 0 && str_has_suffix(unit->name, template + strlen(prefix)))
            strlist_add(to, unit->name);
}

void registry_application_add_units(const struct registry *registry, const char *id, struct strlist *to)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_SET, id) {
        strlist_add(to, unit->name);
        if (unit_name_is_template(unit->name))
            add_instances(registry, unit->name, to);
    }
}

void registry_application_add_triggered(const struct registry *registry, const char *id, struct strlist *to)
{
    const size_t most = registry_index_count(registry, INDEX_SET, id);
    _cleanup_(freep) struct starts_unit *units = xcalloc(most, sizeof *units);
    _cleanup_(freep) struct starts_unit **list = xcalloc(most, sizeof(struct starts_unit *));
    const struct registry_unit *unit;
    size_t count = 0;

    REGISTRY_FOREACH (unit, registry, INDEX_SET, id) {
        struct starts_unit *next = &units[count];

        next->name = unit->name;
        next->is_implicit = unit_name_is_instance(unit->name) && unit->runs.first_start_wall_ms == 0;
        if (unit_file_parse(unit->content->text, unit->content->text_size, &next->file, NULL) >= 0)
            list[count++] = next;
    }
    starts_free(starts_new(list, count));
    for (size_t i = 0; i < count; i++) {
        if (units[i].starter != NULL || units[i].is_implicit)
            strlist_add(to, units[i].name);
        if (units[i].starter != NULL && unit_name_is_template(units[i].name))
            add_instances(registry, units[i].name, to);
        unit_file_free(units[i].file);
    }
}
