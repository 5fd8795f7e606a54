/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/instances.h"

#include <string.h>
#include <strings.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/name.h"
#include "units/quadlet/quadlet.h"
#include "units/xfleet.h"

/* Whether the option names units that systemd starts. */
static bool starts_units(const struct unit_option *option)
{
    static const struct {
        const char *section, *name;
    } options[] = {
        {"Unit", "Wants"},     {"Unit", "Requires"},  {"Unit", "BindsTo"},    {"Unit", "Upholds"},
        {"Unit", "OnFailure"}, {"Unit", "OnSuccess"}, {"Service", "Sockets"}, {"Socket", "Service"},
        {"Timer", "Unit"},     {"Path", "Unit"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(options); i++)
        if (streq(option->section, options[i].section) && streq(option->name, options[i].name))
            return true;
    return false;
}

static void add(const char *unit, struct strlist *ret)
{
    if (ret->count < INSTANCES_MAX && strlen(unit) < UNIT_NAME_MAX && strchr(unit, '%') == NULL &&
        (unit_name_is_instance(unit) || unit_name_is_template(unit)) && !strlist_has(ret, unit))
        strlist_add(ret, unit);
}

void instances_split_names(const char *name, const char *value, struct strlist *ret)
{
    _cleanup_(freep) char *copy = xstrdup(value);
    char *state;

    for (char *p = copy; (p = strstr(p, "\\\n")) != NULL;) /* Joins lines. */
        *p = ' ';
    for (char *word = strtok_r(copy, " \t\r\n\"'", &state); word != NULL;
         word = strtok_r(NULL, " \t\r\n\"'", &state))
        if (strlen(word) < UNIT_NAME_MAX)
            strlist_take(ret, unit_name_expand(name, word));
}

static void add_words(const char *name, const char *value, struct strlist *ret)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    instances_split_names(name, value, &names);
    for (size_t i = 0; i < names.count; i++)
        add(names.items[i], ret);
}

void instances_find_aliases(const struct unit_file *file, const char *name, struct strlist *ret)
{
    UNIT_OPTION_FOREACH (option, file, "Install", "Alias")
        instances_split_names(name, option->value, ret);
}

static bool accepts(const struct unit_file *file)
{
    const char *value = unit_file_last(file, "Socket", "Accept");

    return xfleet_is_true(value) || strcasecmp(value, "y") == 0;
}

char *instances_activated(const struct unit_file *file, const char *name)
{
    static const struct {
        const char *suffix, *section, *option;
    } types[] = {{".socket", "Socket", "Service"}, {".timer", "Timer", "Unit"}, {".path", "Path", "Unit"}};
    struct unit_name_parts parts;
    const char *unit;
    size_t type = 0;

    if (unit_name_split(name, &parts) < 0)
        return NULL;
    while (type < ARRAY_SIZE(types) && !streq(types[type].suffix, parts.suffix))
        type++;
    if (type == ARRAY_SIZE(types))
        return NULL;
    if (streq(parts.suffix, ".socket") && accepts(file))
        return xasprintf("%.*s@.service", (int)parts.prefix_size, name);
    unit = unit_file_last(file, types[type].section, types[type].option);
    return unit[0] != '\0' && strlen(unit) < UNIT_NAME_MAX
               ? unit_name_expand(name, unit)
               : xasprintf("%.*s.service", (int)parts.name_size, name);
}

void instances_find(const struct unit_file *file, const char *name, struct strlist *ret)
{
    _cleanup_(freep) char *activated = instances_activated(file, name);

    for (size_t i = 0; i < file->count; i++)
        if (starts_units(&file->options[i]))
            add_words(name, file->options[i].value, ret);
    if (activated != NULL)
        add(activated, ret);
}

char *instances_template(const char *instance)
{
    return unit_name_is_template(instance) ? xstrdup(instance) : unit_name_template(instance);
}

/* The usual places for "%i". fleet replaces no specifiers there. */
static bool is_only_for_systemd(const struct unit_option *option)
{
    if (streq(option->section, "Service"))
        return str_has_prefix(option->name, "Exec") || str_has_prefix(option->name, "Environment");
    return streq(option->section, "Unit") && streq(option->name, "Description");
}

bool instances_are_alike(const struct unit_file *file, const char *name)
{
    if (!unit_name_is_instance(name) || !str_has_suffix(name, ".service") ||
        quadlet_stored_name(file) != NULL)
        return false;
    for (size_t i = 0; i < file->count; i++) {
        const struct unit_option *option = &file->options[i];
        /* A dependency on an instance does not count for that instance itself. */
        const char *sign =
            strpbrk(option->value, streq(option->section, "Unit") || starts_units(option) ? "%@" : "%");

        if (sign != NULL && !streq(sign, "%") && !is_only_for_systemd(option)) /* "10%" has no specifier. */
            return false;
    }
    return true;
}
