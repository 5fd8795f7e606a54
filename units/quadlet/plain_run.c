/* SPDX-License-Identifier: Apache-2.0 */
/* Warns about services that start a container by "podman run" or "docker run". Such a container is outside of
 * the unit's control group, so systemd neither limits it nor kills it. Pure. */
#include <config.h>

#include "units/quadlet/plain_run.h"

#include "base/alloc.h"
#include "units/option_warnings.h"
#include "units/quadlet/flags.h"
#include "units/text.h"
#include "units/xfleet.h"

/* The words of a command line, also those of a script for a shell. */
static void split_command(const char *value, struct strlist *ret)
{
    _cleanup_(freep) char *line = xfleet_join_lines(value);
    _cleanup_(strlist_done) struct strlist words = {0};

    text_split_words(line, true, &words);
    for (size_t i = 0; i < words.count; i++) {
        if (i > 0 && streq(words.items[i - 1], "-c"))
            strlist_add_split(ret, words.items[i], ' ');
        else
            strlist_add(ret, words.items[i]);
    }
}

static bool is_program(const char *word, const char *name)
{
    const char *slash = strrchr(word, '/');

    return streq(slash != NULL ? slash + 1 : word + strspn(word, "-@:+!|"), name);
}

/* The index of the word after "ENGINE [OPTIONS] [container]"; words->count: there is none. */
static size_t find_verb(const struct strlist *words, const char *engine)
{
    size_t i = 0;

    while (i < words->count && !is_program(words->items[i], engine))
        i++;
    if (i < words->count)
        i++;
    while (i < words->count && (words->items[i][0] == '-' || streq(words->items[i], "container")))
        i++;
    return i;
}

static bool has_verb(const struct strlist *words, const char *engine, const char *verb)
{
    const size_t index = find_verb(words, engine);

    return index < words->count && streq(words->items[index], verb);
}

static bool mode_stays_in_unit(const char *mode)
{
    return streq(mode, "split") || streq(mode, "disabled");
}

static bool stays_in_unit(const struct strlist *words)
{
    for (size_t i = 0; i < words->count; i++) {
        const char *word = words->items[i];
        const char *mode = str_has_prefix(word, "--cgroups=")                 ? word + strlen("--cgroups=")
                           : streq(word, "--cgroups") && i + 1 < words->count ? words->items[i + 1]
                                                                              : "";

        if (mode_stays_in_unit(mode))
            return true;
    }
    return false;
}

/* Only "exec" is known to start none. */
static bool may_start_outside(const struct strlist *words)
{
    static const char *const engines[] = {"docker", "docker-compose", "podman", "podman-compose"};

    for (size_t i = 0; i < ARRAY_SIZE(engines); i++)
        if (find_verb(words, engines[i]) < words->count && !has_verb(words, engines[i], "exec"))
            return !stays_in_unit(words);
    return false;
}

bool plain_run_leaves_unit(const struct unit_file *file)
{
    _cleanup_(strlist_done) struct strlist flags = {0};
    const char *mode;

    UNIT_OPTION_FOREACH (option, file, "Service", "ExecStart") {
        _cleanup_(strlist_done) struct strlist words = {0};

        split_command(option->value, &words);
        if (may_start_outside(&words))
            return true;
    }
    quadlet_own_flags(file, &flags);
    mode = quadlet_flag_last(&flags, "cgroups") ?: unit_file_last(file, "Container", "CgroupsMode");
    return mode[0] != '\0' && !mode_stays_in_unit(mode);
}

static bool has_stop_command(const struct unit_file *file, const char *engine)
{
    for (size_t i = 0; i < file->count; i++) {
        _cleanup_(strlist_done) struct strlist words = {0};

        if (str_has_prefix(file->options[i].name, "ExecStop"))
            split_command(file->options[i].value, &words);
        if (has_verb(&words, engine, "stop") || has_verb(&words, engine, "kill") ||
            has_verb(&words, engine, "rm"))
            return true;
    }
    return false;
}

char *plain_run_warning(const struct unit_file *file, const struct requirements *r,
                        const struct unit_option *option, const char **ret_suggestion)
{
    _cleanup_(strlist_done) struct strlist words = {0};
    const char *engine;

    if (!streq(option->section, "Service") || !streq(option->name, "ExecStart"))
        return NULL;
    split_command(option->value, &words);
    engine = has_verb(&words, "podman", "run")   ? "podman"
             : has_verb(&words, "docker", "run") ? "docker"
                                                 : NULL;
    if (engine == NULL || (streq(engine, "podman") && stays_in_unit(&words)))
        return NULL;
    *ret_suggestion =
        streq(engine, "podman")
            ? "write a .container file, or add --cgroups=split and Delegate=yes (see fleet.unit(5))"
            : "write a .container file for Podman (see fleet.unit(5))";
    if (r->stop_ms > 0)
        return xasprintf("the container of \"%s run\" can outlive the unit, so OnDisconnect=stop cannot "
                         "prevent a second copy",
                         engine);
    if (has_stop_command(file, engine))
        return NULL;
    if (streq(engine, "docker"))
        *ret_suggestion =
            "name the container, and add ExecStopPost=-docker rm -f NAME; or write a .container file";
    return xasprintf("the container of \"%s run\" outlives the unit if the unit is killed", engine);
}
