/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/quadlet/volume_files.h"

#include "base/alloc.h"
#include "fleetctl/changes/dropin_files.h"
#include "units/quadlet/flags.h"
#include "units/quadlet/quadlet.h"

static bool provides(const char *unit_path, const char *name, const char *volume)
{
    static const char *const sources[] = {"Device", "Driver", "Image", "Options", "Type"};
    _cleanup_(freep) char *path = local_file_template_path(unit_path, name), *own = NULL,
                          *usual = xasprintf("systemd-%.*s", (int)(strlen(name) - strlen(".volume")), name);
    _cleanup_(local_file_freep) struct local_file *local = NULL;
    bool has_source = false;

    if (dropin_files_read_quadlet(path, name, &local, NULL) < 0)
        return false;
    UNIT_OPTION_FOREACH (option, local->file, "Volume", NULL)
        has_source = has_source || (STR_INDEX(sources, option->name) >= 0 && !streq(option->value, "local"));
    own = quadlet_last(local->file, "Volume", "VolumeName");
    return has_source && streq(own[0] != '\0' ? own : usual, volume);
}

/* The source is a whole field of the value, or follows a '='. */
static void replace_source(struct unit_option *option, const char *source, const char *name)
{
    char *old = option->value;

    for (const char *at = old; (at = strstr(at, source)) != NULL; at++)
        if ((at == old || strchr("=\"", at[-1]) != NULL) && strchr(":,\"", at[strlen(source)]) != NULL) {
            option->value = xasprintf("%.*s%s%s", (int)(at - old), old, name, at + strlen(source));
            free(old);
            return;
        }
}

/* The file that provides the mount's volume; NULL: there is none. The caller owns the name. */
static char *find_file(const struct quadlet_mount *mount, const char *path)
{
    _cleanup_(freep) char *directory = local_file_template_path(path, ".");
    _cleanup_(strlist_done) struct strlist names = {0};

    if (!mount->is_volume || mount->source[0] == '\0' || quadlet_kind_of(mount->source) == QUADLET_VOLUME)
        return NULL;
    dropin_files_list(directory, &names);
    for (size_t i = 0; i < names.count; i++)
        if (quadlet_kind_of(names.items[i]) == QUADLET_VOLUME && strchr(names.items[i], '@') == NULL &&
            provides(path, names.items[i], mount->source))
            return xstrdup(names.items[i]);
    return NULL;
}

static void link_mount(struct unit_option *option, const char *path)
{
    _cleanup_(quadlet_mount_done) struct quadlet_mount mount =
        quadlet_mount_read(option->name, option->value);
    _cleanup_(freep) char *name = find_file(&mount, path);

    if (name != NULL)
        replace_source(option, mount.source, name);
}

/* A flag cannot name a file, so fleet's own section does. 'option' has the flag's syntax. */
static void link_flags(struct unit_file *file, const char *flag, const char *option, const char *path)
{
    _cleanup_(strlist_done) struct strlist flags = {0}, values = {0};

    quadlet_own_flags(file, &flags);
    quadlet_flag_values(&flags, flag, &values);
    for (size_t i = 0; i < values.count && i < QUADLET_VALUES_MAX; i++) {
        _cleanup_(quadlet_mount_done) struct quadlet_mount mount =
            quadlet_mount_read(option, values.items[i]);
        _cleanup_(freep) char *name = find_file(&mount, path),
                              *line = name != NULL ? xasprintf("%s %s", name, mount.source) : NULL;

        if (line != NULL)
            unit_file_add(file, QUADLET_SECTION, QUADLET_VOLUME_OPTION, line);
    }
}

void volume_files_link(struct unit_file *file, const char *path)
{
    size_t left = QUADLET_VALUES_MAX;

    for (size_t i = 0; i < file->count && left > 0; i++)
        if (streq(file->options[i].name, "Volume") || streq(file->options[i].name, "Mount")) {
            link_mount(&file->options[i], path);
            left--;
        }
    link_flags(file, "volume", "Volume", path);
    link_flags(file, "mount", "Mount", path);
}
