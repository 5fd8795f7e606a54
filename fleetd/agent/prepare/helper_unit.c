/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/prepare/helper_unit.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/prepare/written_unit.h"
#include "units/name.h"
#include "units/xfleet.h"

#define USER_NAME_MAX 31 /* systemd's limit for the name of a dynamic user. */
#define SURGE_SUFFIX  ".surge"

static char *prefix_of(const char *unit)
{
    struct unit_name_parts parts;

    return xstrndup(unit, unit_name_split(unit, &parts) >= 0 ? parts.prefix_size : strlen(unit));
}

/* The helper has another prefix than the unit, so the specifiers that depend on it are replaced here. */
static char *serialize_for(const char *unit, const struct unit_file *file)
{
    _cleanup_(freep) char *text = unit_file_serialize(file, NULL), *prefix = prefix_of(unit),
                          *path = xstrdup(prefix),
                          *stem = xstrndup(unit, (size_t)(strrchr(unit, '.') - unit));
    const char *last = strrchr(prefix, '-') != NULL ? strrchr(prefix, '-') + 1 : prefix;

    for (char *c = strchr(path, '-'); c != NULL; c = strchr(c, '-'))
        *c = '/';
    return written_unit_expand(text, "nNpPjJ", (const char *const[]){unit, stem, prefix, path, last, last});
}

static bool is_user_name(const char *name)
{
    if (strlen(name) > USER_NAME_MAX || (!isalpha((unsigned char)name[0]) && name[0] != '_'))
        return false;
    for (const char *c = name; *c != '\0'; c++)
        if (!isalnum((unsigned char)*c) && *c != '_' && *c != '-')
            return false;
    return true;
}

static bool has_implied_user(const struct unit_file *file)
{
    return xfleet_is_true(unit_file_last(file, "Service", "DynamicUser")) &&
           unit_file_last(file, "Service", "User")[0] == '\0';
}

/* Adds the defaults that systemd would take from the unit's name. Returns false if the helper gets another
 * dynamic user than the unit. */
static bool add_identity(struct unit_file *file, const char *unit, const struct unit_file *written)
{
    _cleanup_(freep) char *prefix = prefix_of(unit);

    if (!has_implied_user(written))
        return true;
    if (is_user_name(prefix))
        unit_file_add(file, "Service", "User", prefix);
    return is_user_name(prefix);
}

/* The unit itself has them in a drop-in. They are defaults, so they come first. */
static void add_needs(struct unit_file *file, const char *needs)
{
    _cleanup_(strlist_done) struct strlist lines = {0};

    strlist_add_split(&lines, needs != NULL ? needs : "", '\n');
    for (size_t i = 0; i < lines.count; i++)
        unit_file_add(file, "Service", "Environment", lines.items[i]);
}

static bool is_passed_to_commands(const char *name)
{
    static const char *const names[] = {
        "DynamicUser",
        "Environment",
        "EnvironmentFile",
        "ExecSearchPath",
        "Group",
        "ImportCredential",
        "LoadCredential",
        "LoadCredentialEncrypted",
        "NoNewPrivileges",
        "PassEnvironment",
        "SetCredential",
        "SetCredentialEncrypted",
        "SupplementaryGroups",
        "SyslogIdentifier",
        "UMask",
        "UnsetEnvironment",
        "User",
    };

    return STR_INDEX(names, name) >= 0;
}

/* systemd gives these directories to the service's user. */
static bool is_directory(const char *name)
{
    return str_has_prefix(name, "StateDirectory") || str_has_prefix(name, "CacheDirectory");
}

char *helper_unit_for_commands(const char *unit, const struct unit_file *written, const char *needs,
                               bool keeps_user)
{
    _cleanup_(unit_file_freep) struct unit_file *file = unit_file_new();
    const char *directory = unit_file_last(written, "Service", "WorkingDirectory");
    bool has_directories;

    unit_file_add(file, "Unit", "Description", "Prepare %n");
    unit_file_add(file, "Unit", "CollectMode", "inactive-or-failed");
    unit_file_add(file, "Unit", "StartLimitIntervalSec", "0");
    unit_file_add(file, "Service", "Type", "oneshot");
    unit_file_add(file, "Service", "RemainAfterExit", "yes"); /* For a fleetd that has missed its end. */
    unit_file_add(file, "Service", "TimeoutStopSec", "10s");
    add_needs(file, needs);
    has_directories = add_identity(file, unit, written) && keeps_user;
    if (directory[0] != '\0') { /* A command may have to create it. */
        _cleanup_(freep) char *optional = xasprintf("-%s", directory + (directory[0] == '-'));

        unit_file_add(file, "Service", "WorkingDirectory", optional);
    }
    for (size_t i = 0; i < written->count; i++) {
        const struct unit_option *option = &written->options[i];

        if (streq(option->section, XFLEET_SECTION) && streq(option->name, "ExecPrepare"))
            unit_file_add(file, "Service", "ExecStart", option->value);
        else if (streq(option->section, "Service") &&
                 (is_passed_to_commands(option->name) || (has_directories && is_directory(option->name))))
            unit_file_add(file, "Service", option->name, option->value);
    }
    return serialize_for(unit, file);
}

static bool is_passed_to_surge(const struct unit_option *option)
{
    static const char *const names[] = {
        "After", "JoinsNamespaceOf", "Requires", "RequiresMountsFor", "Requisite", "Wants", "WantsMountsFor"};

    return streq(option->section, "Service") ||
           (streq(option->section, "Unit") && STR_INDEX(names, option->name) >= 0);
}

/* The runtime directories that systemd removes when the unit stops, as they are written. */
static void find_removed_directories(const struct unit_file *written, struct strlist *ret)
{
    if (xfleet_is_true(unit_file_last(written, "Service", "RuntimeDirectoryPreserve")))
        return;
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

/* Lets the paths in a value lead to the surge copy's own runtime directories. */
static char *redirect_paths(const char *value, const struct strlist *directories)
{
    struct strbuf text = {0};

    for (const char *at = value; *at != '\0';) {
        const size_t size = match_directory(at, directories);

        strbuf_add_bytes(&text, at, size > 0 ? size : 1);
        strbuf_add(&text, size > 0 ? SURGE_SUFFIX : "");
        at += size > 0 ? size : 1;
    }
    return strbuf_take(&text);
}

/* The unit's restart removes its runtime directories, and two copies cannot share a socket or a PID file. So
 * the surge copy gets its own. It may still write to the unit's, which a configuration file may name. */
static void add_runtime_directories(struct unit_file *file, const struct strlist *directories)
{
    if (directories->count > 0)
        unit_file_add(file, "Service", "RuntimeDirectory", "");
    for (size_t i = 0; i < directories->count; i++) {
        _cleanup_(freep) char *own = xasprintf("\"%s" SURGE_SUFFIX "\"", directories->items[i]),
                              *shared = xasprintf("\"-%%t/%s\"", directories->items[i]);

        unit_file_add(file, "Service", "RuntimeDirectory", own);
        unit_file_add(file, "Service", "ReadWritePaths", shared);
    }
}

char *helper_unit_for_surge(const char *unit, const struct unit_file *written, const char *needs,
                            const struct unit_file *variables)
{
    _cleanup_(unit_file_freep) struct unit_file *file = unit_file_new();
    _cleanup_(strlist_done) struct strlist directories = {0};

    find_removed_directories(written, &directories);
    unit_file_add(file, "Unit", "Description", "Surge copy of %n");
    unit_file_add(file, "Unit", "CollectMode", "inactive-or-failed");
    unit_file_add(file, "Unit", "StartLimitIntervalSec", "0");
    add_needs(file, needs);
    add_identity(file, unit, written);
    for (size_t i = 0; i < written->count; i++) {
        const struct unit_option *option = &written->options[i];
        _cleanup_(freep) char *value = redirect_paths(option->value, &directories);

        if (is_passed_to_surge(option))
            unit_file_add(file, option->section, option->name, value);
    }
    for (size_t i = 0; variables != NULL && i < variables->count; i++)
        unit_file_add(file, "Service", variables->options[i].name, variables->options[i].value);
    unit_file_add(file, "Service", "Restart", "no");
    unit_file_add(file, "Service", "RestartForceExitStatus", "");
    add_runtime_directories(file, &directories);
    return serialize_for(unit, file);
}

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
    _cleanup_(freep) char *prefix = prefix_of(unit);

    if (helper_unit_keeps_user(before, after) && (!has_implied_user(after) || is_user_name(prefix)))
        return false;
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        if (unit_file_last(before, "Service", names[i])[0] != '\0' &&
            unit_file_last(after, "Service", names[i])[0] != '\0')
            return true;
    return false;
}
