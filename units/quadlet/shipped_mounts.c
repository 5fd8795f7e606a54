/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/shipped_mounts.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/quadlet/flags.h"
#include "units/quadlet/values.h"

struct reader {
    const struct strlist *volumes;
    bool keeps_owners;  /* No source may change its owner, whether it is shipped or not. */
    bool works_in_tree; /* Podman's working directory is among the unit's files. */
    char *flag;         /* The flag of PodmanArgs= whose value is the next word; NULL: none. */
};

/* ---- one value. Each function returns the corrected value, which may be the same ---- */

/* The generator resolves a relative path beside the Quadlet file, and Podman in its working directory. */
static bool is_shipped(const char *path, bool has_relative)
{
    return str_has_prefix(path, "%Y") || (has_relative && path[0] == '.');
}

/* The value of a field KEY=VALUE with one of the keys, each between blanks; "" for a bare key; NULL: it has
 * another key. A field of Mount= may have the quotes of CSV. */
static const char *value_of(const char *field, const char *keys)
{
    const char *key = field + (field[0] == '"'), *end = key + strcspn(key, "=\"");
    _cleanup_(freep) char *word = xasprintf(" %.*s ", (int)(end - key), key);

    return strstr(keys, word) != NULL ? end + (end[0] == '=') : NULL;
}

static bool names_shipped(const struct strlist *fields, const char *keys, bool has_relative)
{
    for (size_t i = 0; i < fields->count; i++)
        if (is_shipped(value_of(fields->items[i], keys) ?: "", has_relative))
            return true;
    return false;
}

static void remove_fields(struct strlist *fields, const char *keys)
{
    _cleanup_(strlist_done) struct strlist all = *fields;

    *fields = (struct strlist){0};
    for (size_t i = 0; i < all.count; i++)
        if (value_of(all.items[i], keys) == NULL)
            strlist_add(fields, all.items[i]);
}

/* With "U" or "chown", Podman gives the source to the container's user, also that of a read-only mount. */
static void protect_source(const struct reader *reader, const struct quadlet_mount *mount,
                           bool has_unit_files, struct strlist *fields)
{
    if (has_unit_files || (reader->keeps_owners && mount->source[0] != '\0'))
        remove_fields(fields, " U chown ");
    if (!has_unit_files || !mount->is_writable)
        return;
    remove_fields(fields, " readonly ro rw ");
    strlist_add(fields, "ro");
}

/* SOURCE:TARGET[:OPTIONS] */
static char *correct_volume(const struct reader *reader, const char *value, bool has_relative)
{
    _cleanup_(quadlet_mount_done) struct quadlet_mount mount = quadlet_mount_read("Volume", value);
    _cleanup_(strlist_done) struct strlist options = {0};
    _cleanup_(freep) char *before = NULL, *after = NULL;
    const char *colon = mount.source[0] != '\0' ? strchr(value + strlen(mount.source) + 1, ':') : NULL;

    strlist_add_split(&options, colon != NULL ? colon + 1 : "", ',');
    before = strlist_join(&options, ",");
    protect_source(reader, &mount,
                   is_shipped(mount.source, has_relative) || strlist_has(reader->volumes, mount.source),
                   &options);
    if (names_shipped(&options, " upperdir workdir ", false)) /* An overlay writes there. */
        remove_fields(&options, " upperdir workdir ");
    after = strlist_join(&options, ",");
    if (streq(before, after))
        return xstrdup(value);
    return xasprintf("%s:%s%s%s", mount.source, mount.target, after[0] != '\0' ? ":" : "", after);
}

/* type=TYPE,source=SOURCE,... */
static char *correct_mount(const struct reader *reader, const char *value, bool has_relative)
{
    _cleanup_(quadlet_mount_done) struct quadlet_mount mount = quadlet_mount_read("Mount", value);
    _cleanup_(strlist_done) struct strlist fields = {0};
    _cleanup_(freep) char *before = NULL, *after = NULL;

    strlist_add_split(&fields, value, ',');
    before = strlist_join(&fields, ",");
    protect_source(reader, &mount,
                   names_shipped(&fields, " source src ", has_relative) ||
                       strlist_has(reader->volumes, mount.source),
                   &fields);
    after = strlist_join(&fields, ",");
    return xstrdup(streq(before, after) ? value : after);
}

/* Podman writes to a root directory even with ReadOnly=true, so it needs an overlay. It takes one option. */
static char *correct_rootfs(const struct reader *reader, const char *value)
{
    return is_shipped(value, reader->works_in_tree) ? xasprintf("%.*s:O", (int)strcspn(value, ":"), value)
                                                    : xstrdup(value);
}

static char *correct_argument(struct reader *reader, const char *word)
{
    _cleanup_(strlist_done) struct strlist flags = {0};
    _cleanup_(freep) char *flag = TAKE_PTR(reader->flag), *corrected = NULL;
    const char *value = word;

    if (flag == NULL && word[0] == '-') {
        const bool takes_next = quadlet_read_flag(word, "", &flags);
        const char *equals = flags.count > 0 ? strchr(flags.items[0], '=') : NULL;

        if (equals != NULL)
            *(takes_next ? &reader->flag : &flag) =
                xstrndup(flags.items[0], (size_t)(equals - flags.items[0]));
        value = equals != NULL ? equals + 1 : "";
    }
    if (flag == NULL || (!streq(flag, "volume") && !streq(flag, "mount")))
        return xstrdup(word);
    corrected =
        (streq(flag, "volume") ? correct_volume : correct_mount)(reader, value, reader->works_in_tree);
    return xasprintf("%.*s%s", (int)(strlen(word) - strlen(value)), word, corrected);
}

/* ---- the file ---- */

static char *correct_value(struct reader *reader, const char *option, const char *value)
{
    if (streq(option, "Volume"))
        return correct_volume(reader, value, true);
    if (streq(option, "Mount"))
        return correct_mount(reader, value, true);
    if (streq(option, "Rootfs"))
        return correct_rootfs(reader, value);
    return streq(option, "PodmanArgs") ? correct_argument(reader, value) : xstrdup(value);
}

static void correct_file(struct reader reader, const struct unit_file *file, shipped_mount_corrector *correct,
                         void *data)
{
    const char *directory = unit_file_last(file, "Service", "WorkingDirectory");

    reader.works_in_tree = is_shipped(directory + (directory[0] == '-'), false);
    UNIT_OPTION_FOREACH (option, file, NULL, NULL) {
        _cleanup_(strlist_done) struct strlist values = {0}, corrected = {0};
        _cleanup_(freep) char *line = NULL;
        bool differs = false;

        if (!streq(option->section, "Container") && !streq(option->section, "Pod"))
            continue;
        quadlet_split(option, &values);
        for (size_t i = 0; i < values.count; i++) {
            strlist_take(&corrected, correct_value(&reader, option->name, values.items[i]));
            differs = differs || !streq(values.items[i], corrected.items[i]);
        }
        if (!differs)
            continue;
        line = quadlet_join(option, &corrected);
        correct(option, line, data);
    }
    free(reader.flag);
}

void shipped_mounts_correct(const struct unit_file *file, const struct strlist *volumes,
                            shipped_mount_corrector *correct, void *data)
{
    correct_file((struct reader){.volumes = volumes}, file, correct, data);
}

static void replace_value(const struct unit_option *option, const char *line, void *data)
{
    struct unit_file *file = data;
    struct unit_option *own = &file->options[option - file->options];

    free(own->value);
    own->value = xstrdup(line);
}

void shipped_mounts_protect(struct unit_file *file, const struct strlist *volumes)
{
    shipped_mounts_correct(file, volumes, replace_value, file);
}

void shipped_mounts_keep_all_owners(struct unit_file *file)
{
    const struct strlist no_volumes = {0};

    correct_file((struct reader){.volumes = &no_volumes, .keeps_owners = true}, file, replace_value, file);
}

bool shipped_mounts_has_device(const struct unit_file *volume)
{
    _cleanup_(freep) char *device = quadlet_last(volume, "Volume", "Device");

    return is_shipped(device, false);
}
