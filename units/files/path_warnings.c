/* SPDX-License-Identifier: Apache-2.0 */
/* Warnings about paths with which a unit starts, but without the file that its author means. Pure. */
#include <config.h>

#include <string.h>

#include "base/alloc.h"
#include "base/str.h"
#include "units/files/named_paths.h"
#include "units/option_warnings.h"
#include "units/xfleet.h"

#define USE_OWN_FILE "write %Y/NAME for a file beside the unit file"

static bool is_relative(const char *path)
{
    return path[0] != '\0' && path[0] != '/' && path[0] != '%';
}

/* Whether 'path' is at or below the target of a mount "SOURCE:TARGET[:OPTIONS]". */
static bool is_below_target(const char *mount, const char *path)
{
    const char *colon = strchr(mount, ':');
    size_t size = colon != NULL ? strcspn(colon + 1, ":") : 0;

    size -= size > 1 && colon[size] == '/';
    return size > 0 && strncmp(path, colon + 1, size) == 0 && (path[size] == '\0' || path[size] == '/');
}

static bool is_in_bind_mount(const struct unit_file *file, const char *path)
{
    _cleanup_(strlist_done) struct strlist mounts = {0};

    for (size_t i = 0; i < file->count; i++)
        if (streq(file->options[i].name, "BindReadOnlyPaths") || streq(file->options[i].name, "BindPaths"))
            xfleet_split_words(file->options[i].value, &mounts);
    for (size_t i = 0; i < mounts.count; i++)
        if (is_below_target(mounts.items[i], path))
            return true;
    return false;
}

/* systemd reads the file before it sets up the unit's mounts and credentials. */
static char *check_environment_file(const struct unit_file *file, const char *value,
                                    const char **ret_suggestion)
{
    const char *path = value + (value[0] == '-');

    *ret_suggestion = USE_OWN_FILE;
    if (is_relative(path))
        return xasprintf("systemd ignores EnvironmentFile=%s, because the path is relative", value);
    if (is_in_bind_mount(file, path))
        return xasprintf("systemd reads EnvironmentFile=%s on the host, not in the unit's bind mount", value);
    *ret_suggestion = "let the program read the credential from $CREDENTIALS_DIRECTORY";
    if (str_has_prefix(path, "%d/"))
        return xasprintf("systemd reads EnvironmentFile=%s before the credentials exist", value);
    return NULL;
}

/* systemd's %y is the path of the unit file itself. */
static bool has_path_below_unit_file(const char *value)
{
    for (const char *at = strchr(value, '%'); at != NULL && at[1] != '\0'; at = strchr(at + 2, '%'))
        if (at[1] == 'y' && at[2] == '/' && (at == value || strchr("+/%", at[-1]) == NULL) && at[3] != '%')
            return true;
    return false;
}

static char *check_credential(const struct unit_option *option, const char **ret_suggestion)
{
    const char *colon = strchr(option->value, ':');

    *ret_suggestion = USE_OWN_FILE;
    if (colon != NULL && is_relative(colon + 1) && strchr(colon, '/') != NULL)
        return xasprintf("systemd ignores %s=%s, because the path is relative", option->name, option->value);
    *ret_suggestion = "store the value with fleetctl set-credential, and remove the path";
    if (colon != NULL && streq(option->name, "LoadCredential") && str_has_prefix(colon + 1, "%Y/"))
        return xasprintf(
            "LoadCredential=%s is no secret: every viewer, and every user of the unit's machines, can "
            "read the files below %%Y/",
            option->value);
    *ret_suggestion = "write a colon between the file's name and the credential or path";
    if (colon == NULL && strchr(option->value, '=') != NULL)
        return xasprintf("systemd takes all of \"%s\" in %s= for the name of a credential", option->value,
                         option->name);
    return NULL;
}

char *path_warning(const struct unit_file *file, const struct requirements *r,
                   const struct unit_option *option, const char **ret_suggestion)
{
    const bool is_foreign = str_has_prefix(option->section, "X-");

    if ((!is_foreign || streq(option->section, XFLEET_SECTION)) && has_path_below_unit_file(option->value)) {
        *ret_suggestion = USE_OWN_FILE;
        return xasprintf("%%y in %s= is the unit file itself, not its directory", option->name);
    }
    if (is_foreign)
        return NULL;
    if (named_paths_has_stray(option)) {
        *ret_suggestion = "write %%Y to pass %Y to a program such as date";
        return xasprintf("systemd replaces %%Y in %s= by the directory of the unit file", option->name);
    }
    if (streq(option->name, "EnvironmentFile"))
        return check_environment_file(file, option->value, ret_suggestion);
    return str_has_prefix(option->name, "LoadCredential") ? check_credential(option, ret_suggestion) : NULL;
}
