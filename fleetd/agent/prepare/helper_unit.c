/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/prepare/helper_unit.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/prepare/written_unit.h"
#include "fleetd/agent/sandbox.h"
#include "units/dynamic_user.h"
#include "units/exec_line.h"
#include "units/local_state/watch.h"
#include "units/name.h"
#include "units/prepare/rules.h"
#include "units/xfleet.h"

#define SURGE_SUFFIX   ".surge"
#define PREPARE_SUFFIX ".prepare"

static char *prefix_of(const char *unit)
{
    struct unit_name_parts parts;

    return xstrndup(unit, unit_name_split(unit, &parts) >= 0 ? parts.prefix_size : strlen(unit));
}

static char *as_path(const char *part)
{
    char *path = xstrdup(part);

    for (char *c = strchr(path, '-'); c != NULL; c = strchr(c, '-'))
        *c = '/';
    return path;
}

/* The helper has another prefix than the unit, so the specifiers that depend on it are replaced here. It has
 * the unit's instance name, unless that is too long, or the unit is no service. */
static char *serialize_for(const char *kind, const char *unit, const struct unit_file *file)
{
    _cleanup_(freep) char *text = unit_file_serialize(file, NULL), *prefix = prefix_of(unit),
                          *path = as_path(prefix),
                          *stem = xstrndup(unit, (size_t)(strrchr(unit, '.') - unit)),
                          *instance = unit_name_instance_of(unit), *instance_path = as_path(instance),
                          *helper = prepare_helper_name(kind, unit), *own = unit_name_instance_of(helper),
                          *file_name = xasprintf("/%s", instance[0] != '\0' ? instance_path : path);
    const char *last = strrchr(prefix, '-') != NULL ? strrchr(prefix, '-') + 1 : prefix;
    const char *letters = !streq(own, instance) ? "nNpPjJfiI" : instance[0] == '\0' ? "nNpPjJf" : "nNpPjJ";

    return written_unit_expand(
        text, letters,
        (const char *const[]){unit, stem, prefix, path, last, last, file_name, instance, instance_path});
}

/* Whether the helper gets another dynamic user than the unit. */
static bool has_other_user(const char *unit, const struct unit_file *settings)
{
    _cleanup_(freep) char *name = dynamic_user_name(unit);

    return dynamic_user_is_implied(settings) && name == NULL;
}

/* Adds the user that systemd would take from the unit's name. It comes after a drop-in's empty User=. */
static void add_identity(struct unit_file *file, const char *unit, const struct unit_file *settings)
{
    _cleanup_(freep) char *name = dynamic_user_name(unit);

    if (dynamic_user_is_implied(settings) && name != NULL)
        unit_file_add(file, "Service", "User", name);
}

/* The unit itself has them in a drop-in. They are defaults, so they come first. */
static void add_needs(struct unit_file *file, const char *needs)
{
    _cleanup_(strlist_done) struct strlist lines = {0};

    strlist_add_split(&lines, needs != NULL ? needs : "", '\n');
    for (size_t i = 0; i < lines.count; i++)
        unit_file_add(file, "Service", "Environment", lines.items[i]);
}

/* ---- runtime directories ---- */

/* As they are written. */
static void find_runtime_directories(const struct unit_file *written, struct strlist *ret)
{
    for (size_t i = 0; i < written->count; i++) {
        const struct unit_option *option = &written->options[i];

        if (!streq(option->section, "Service") || !streq(option->name, "RuntimeDirectory"))
            continue;
        if (option->value[0] == '\0')
            strlist_done(ret);
        xfleet_split_words(option->value, ret);
    }
    for (size_t i = 0; i < ret->count; i++) {
        size_t size = strcspn(ret->items[i], ":");

        while (size > 1 && ret->items[i][size - 1] == '/')
            size--;
        ret->items[i][size] = '\0';
    }
}

/* The size of "%t/NAME" or "/run/NAME" at 'at', for one of the directories; 0: none is there. */
static size_t match_directory(const char *at, const struct strlist *directories)
{
    const size_t root = str_has_prefix(at, "%t/") ? 3 : str_has_prefix(at, "/run/") ? 5 : 0;

    for (size_t i = 0; i < directories->count && root > 0; i++) {
        const size_t end = root + strlen(directories->items[i]);

        if (str_has_prefix(at + root, directories->items[i]) && strchr("/ \t\"':,;", at[end]) != NULL)
            return end;
    }
    return 0;
}

/* Lets the paths in a value lead to the helper's own runtime directories. */
static char *redirect_paths(const char *value, const struct strlist *directories, const char *suffix)
{
    struct strbuf text = {0};

    for (const char *at = value; *at != '\0';) {
        const size_t size = match_directory(at, directories);

        strbuf_add_bytes(&text, at, size > 0 ? size : 1);
        strbuf_add(&text, size > 0 ? suffix : "");
        at += size > 0 ? size : 1;
    }
    return strbuf_take(&text);
}

/* systemd removes a runtime directory when either service stops, and two copies cannot share a socket or a
 * PID file. So the helper gets its own. It may still write to the unit's, which a configuration file may
 * name. */
static void add_runtime_directories(struct unit_file *file, const struct strlist *directories,
                                    const char *suffix)
{
    /* Otherwise ReadWritePaths= would only give the helper a mount namespace that the unit does not have. */
    const bool is_read_only = streq(unit_file_last(file, "Service", "ProtectSystem"), "strict") ||
                              xfleet_is_true(unit_file_last(file, "Service", "DynamicUser")) ||
                              unit_file_last(file, "Service", "ReadOnlyPaths")[0] != '\0';

    if (directories->count > 0)
        unit_file_add(file, "Service", "RuntimeDirectory", "");
    for (size_t i = 0; i < directories->count; i++) {
        _cleanup_(freep) char *own = xasprintf("\"%s%s\"", directories->items[i], suffix),
                              *shared = xasprintf("\"-%%t/%s\"", directories->items[i]);

        unit_file_add(file, "Service", "RuntimeDirectory", own);
        if (is_read_only)
            unit_file_add(file, "Service", "ReadWritePaths", shared);
    }
}

/* ---- ExecPrepare= ---- */

void helper_unit_find_commands(const struct unit_file *settings, size_t first, struct strlist *ret)
{
    _cleanup_(strlist_done) struct strlist all = {0};

    for (size_t i = 0; i < settings->count; i++) {
        const struct unit_option *option = &settings->options[i];

        if (!streq(option->section, XFLEET_SECTION) || !streq(option->name, "ExecPrepare"))
            continue;
        if (option->value[0] == '\0')
            strlist_done(&all);
        else
            strlist_add(&all, option->value);
    }
    for (size_t i = first;
         i < all.count && exec_line_is_privileged(all.items[i]) == exec_line_is_privileged(all.items[first]);
         i++)
        strlist_add(ret, all.items[i]);
}

/* systemd gives these directories to the service's user. */
static bool is_owned_directory(const char *name)
{
    return str_has_prefix(name, "StateDirectory") || str_has_prefix(name, "CacheDirectory") ||
           str_has_prefix(name, "LogsDirectory");
}

/* The commands may write to the unit's data. */
static bool is_watcher(const struct unit_option *option)
{
    return streq(option->section, "Unit") && str_has_prefix(option->value, STATE_WATCH);
}

/* The commands and their variables still name the runtime directory of the running revision. The sandbox
 * cannot, because that directory is missing before the first start. */
static void add_to_commands(struct unit_file *file, const struct unit_option *option,
                            const struct strlist *directories)
{
    const char *name = option->name, *written = option->value;
    _cleanup_(freep) char *value = NULL;

    if (streq(name, "WorkingDirectory") && written[0] != '\0') /* A command may have to create it. */
        value = xasprintf("-%s", written + (written[0] == '-'));
    else if (str_has_suffix(name, "Paths") || streq(name, "RootDirectory"))
        value = redirect_paths(written, directories, PREPARE_SUFFIX);
    if (!streq(name, "RuntimeDirectoryPreserve"))
        unit_file_add(file, streq(option->section, "Unit") ? "Unit" : "Service", name,
                      value != NULL ? value : written);
}

char *helper_unit_for_commands(const char *unit, const struct unit_file *settings,
                               const struct strlist *commands, const char *needs, bool keeps_user,
                               bool is_legacy)
{
    const enum process_kind kind = exec_line_is_privileged(commands->items[0]) ? PROCESS_PREPARE_LIFTED
                                   : is_legacy                                 ? PROCESS_PREPARE_LEGACY
                                                                               : PROCESS_PREPARE;
    const bool has_directories = keeps_user && !has_other_user(unit, settings);
    _cleanup_(unit_file_freep) struct unit_file *file = unit_file_new();
    _cleanup_(strlist_done) struct strlist directories = {0};

    find_runtime_directories(settings, &directories);
    unit_file_add(file, "Unit", "Description", "Prepare %n");
    unit_file_add(file, "Unit", "CollectMode", "inactive-or-failed");
    unit_file_add(file, "Unit", "StartLimitIntervalSec", "0");
    unit_file_add(file, "Service", "Type", "oneshot");
    unit_file_add(file, "Service", "RemainAfterExit", "yes"); /* For a fleetd that has missed its end. */
    unit_file_add(file, "Service", "TimeoutStopSec", "10s");
    add_needs(file, needs);
    for (size_t i = 0; i < settings->count; i++) {
        const struct unit_option *option = &settings->options[i];

        if ((sandbox_inherits(kind, settings, option) || is_watcher(option)) &&
            (has_directories || !is_owned_directory(option->name)))
            add_to_commands(file, option, &directories);
    }
    add_identity(file, unit, settings);
    add_runtime_directories(file, &directories, PREPARE_SUFFIX);
    for (size_t i = 0; i < commands->count; i++)
        unit_file_add(file, "Service", "ExecStart", commands->items[i]);
    return serialize_for(HELPER_PREPARE, unit, file);
}

/* ---- the surge copy ---- */

char *helper_unit_for_surge(const char *unit, const struct unit_file *settings, const char *needs,
                            const struct unit_file *variables)
{
    _cleanup_(unit_file_freep) struct unit_file *file = unit_file_new();
    _cleanup_(strlist_done) struct strlist directories = {0};

    if (!xfleet_is_true(unit_file_last(settings, "Service", "RuntimeDirectoryPreserve")))
        find_runtime_directories(settings, &directories);
    unit_file_add(file, "Unit", "Description", "Surge copy of %n");
    unit_file_add(file, "Unit", "CollectMode", "inactive-or-failed");
    unit_file_add(file, "Unit", "StartLimitIntervalSec", "0");
    add_needs(file, needs);
    for (size_t i = 0; i < settings->count; i++) {
        const struct unit_option *option = &settings->options[i];
        _cleanup_(freep) char *value = redirect_paths(option->value, &directories, SURGE_SUFFIX);

        if (sandbox_inherits(PROCESS_SURGE, settings, option))
            unit_file_add(file, option->section, option->name, value);
    }
    add_identity(file, unit, settings);
    for (size_t i = 0; variables != NULL && i < variables->count; i++)
        unit_file_add(file, "Service", variables->options[i].name, variables->options[i].value);
    unit_file_add(file, "Service", "Restart", "no");
    unit_file_add(file, "Service", "RestartForceExitStatus", "");
    add_runtime_directories(file, &directories, SURGE_SUFFIX);
    return serialize_for(HELPER_SURGE, unit, file);
}

/* ---- a change of the user ---- */

bool helper_unit_keeps_user(const struct unit_file *before, const struct unit_file *after)
{
    static const char *const names[] = {"User", "Group", "DynamicUser"};

    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        if (!streq(unit_file_last(before, "Service", names[i]), unit_file_last(after, "Service", names[i])))
            return false;
    return true;
}

bool helper_unit_surge_takes_directories(const char *unit, const struct unit_file *before,
                                         const struct unit_file *after)
{
    static const char *const names[] = {"RuntimeDirectory", "StateDirectory", "CacheDirectory",
                                        "LogsDirectory"};

    if (helper_unit_keeps_user(before, after) && !has_other_user(unit, after))
        return false;
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        if (unit_file_last(before, "Service", names[i])[0] != '\0' &&
            unit_file_last(after, "Service", names[i])[0] != '\0')
            return true;
    return false;
}
