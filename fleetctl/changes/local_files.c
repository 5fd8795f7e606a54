/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/local_files.h"

#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/str.h"
#include "fleetctl/files/confinement.h"
#include "fleetctl/files/local_tree.h"
#include "fleetctl/files/overlay.h"
#include "units/check.h"
#include "units/quadlet/names.h"
#include "units/reading.h"
#include "units/requirements.h"
#include "units/systemd_option.h"

/* ---- links ---- */

/* Links that lead out of a unit's directory. Directories may share unit files and drop-ins by such links. But
 * git stores links, too, so the author of a directory could name any file of the user who runs fleetctl. */

#define BYTE_ORDER_MARK "\xef\xbb\xbf"

/* Whether links lead from 'path' to a file outside the directory of the unit file 'unit_path', or to a hidden
 * one in it, such as .git/config. */
static bool linked_file_is_foreign(const char *path, const char *unit_path)
{
    _cleanup_(freep) char *directory = local_tree_directory_of(unit_path), *real = realpath(path, NULL);
    const char *rest = directory != NULL && real != NULL ? local_tree_below(real, directory) : NULL;
    const char *slash = strrchr(path, '/');

    if (rest == NULL)
        return true;
    return strstr(rest, "/.") != NULL && !streq(rest + 1, slash != NULL ? slash + 1 : path);
}

/* The parsers skip text before the first section, but quote it in a warning. */
static bool has_text_before_sections(const char *text, size_t size)
{
    _cleanup_(freep) char *copy = xstrndup(text, size);
    const char *p = copy + (str_has_prefix(copy, BYTE_ORDER_MARK) ? strlen(BYTE_ORDER_MARK) : 0);

    for (p += strspn(p, " \t\r\n"); *p == '#' || *p == ';'; p += strspn(p, " \t\r\n"))
        p += strcspn(p, "\r\n");
    return *p != '[' && *p != '\0';
}

static bool is_section_of_units(const char *section)
{
    for (enum quadlet_kind kind = QUADLET_CONTAINER; kind <= QUADLET_ARTIFACT; kind++)
        if (streq(section, quadlet_section(kind)))
            return true;
    return str_has_prefix(section, "X-") || streq(section, "Quadlet") ||
           systemd_section_exists(NULL, section);
}

/* Whether the text is a valid unit file, drop-in or Quadlet file, and has nothing else. */
static bool linked_file_is_unit(const char *text, size_t size)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(unit_warnings_done) struct unit_warnings notes = {0};

    if (has_text_before_sections(text, size) || unit_file_read(text, size, &file, &notes, NULL) < 0)
        return false;
    for (size_t i = 0; i < file->count; i++)
        if (!is_section_of_units(file->options[i].section))
            return false;
    return true;
}

/* ---- files ---- */

void local_file_free(struct local_file *s)
{
    if (s == NULL)
        return;
    unit_file_free(s->file);
    unit_warnings_done(&s->notes);
    strlist_done(&s->parts);
    strlist_done(&s->directories);
    strlist_done(&s->companion_paths);
    local_tree_done(&s->tree);
    strlist_done(&s->orders);
    free(s->first_image);
    free(s->path);
    free(s);
}

/* Reads at most one byte more than the limit, which shows that a file is too large. */
static int read_text(const char *path, char **ret, size_t *ret_size, struct err *err)
{
    _cleanup_(freep) char *text = xmalloc(UNIT_FILE_SIZE_MAX + 1);
    _cleanup_(closep) int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC); /* A FIFO would block. */
    const ssize_t size = fd < 0 ? -errno : file_read_all(fd, text, UNIT_FILE_SIZE_MAX + 1);

    if (size == -ENOENT || size == -ENOTDIR)
        return -ENOENT;
    if (size < 0)
        return err_set(err, -EIO, "%s", strerror((int)-size));
    *ret = TAKE_PTR(text);
    *ret_size = (size_t)size;
    return 0;
}

/* JSON, which the API uses, can carry nothing else. */
static int check_utf8(const struct unit_file *file, struct err *err)
{
    for (size_t i = 0; i < file->count; i++) {
        const struct unit_option *option = &file->options[i];
        _cleanup_(json_decrefp) json_t *packed =
            json_pack("[sss]", option->section, option->name, option->value);

        if (packed == NULL)
            return err_set(err, -EINVAL,
                           "the option \"%s\" of section \"%s\" is not valid UTF-8: save the file as UTF-8",
                           option->name, option->section);
    }
    return 0;
}

int local_file_check(const struct local_file *s, const char *name, struct err *err)
{
    const struct unit_file *file = s->file;
    int r;

    if (file->count == 0 && s->notes.count > 0) {
        _cleanup_(freep) char *note = unit_warning_text(&s->notes.items[0]);

        return err_set(err, -EINVAL, "%s", note);
    }
    if (file->count == 0)
        return err_set(err, -EINVAL, "not a unit file: it has no options");
    r = check_utf8(file, err);
    return r < 0 ? r : unit_check(name, file, err);
}

bool local_file_has_replicas(const struct local_file *s)
{
    _cleanup_(requirements_freep) struct requirements *r = requirements_new(s->file, NULL);

    return r->has_replicas;
}

void local_file_update_hash(struct local_file *s)
{
    size_t size;
    _cleanup_(freep) char *stored = unit_file_serialize(s->file, &size);

    unit_hash(stored, size, s->hash);
}

int local_file_read(const char *path, const char *unit_path, struct local_file **ret, struct err *err)
{
    _cleanup_(local_file_freep) struct local_file *s = NULL;
    _cleanup_(freep) char *found = overlay_find(path), *real = realpath(found, NULL), *text = NULL;
    const char *refusal = real != NULL ? confinement_refusal(real) : NULL;
    size_t size;
    int r;

    if (refusal != NULL)
        return err_set(err, -EPERM, "%s", refusal);
    r = read_text(found, &text, &size, err);
    if (r < 0)
        return r;
    if (linked_file_is_foreign(found, unit_path) && !linked_file_is_unit(text, size))
        return err_set(
            err, -EINVAL,
            "a link leads out of the directory, or to a hidden file, and its target is no valid unit file, "
            "drop-in or Quadlet file; remove the link, or copy the file here to see its errors");
    s = NEW0(struct local_file);
    s->path = xstrdup(path);
    r = unit_file_read(text, size, &s->file, &s->notes, err);
    if (r < 0)
        return r;
    local_file_update_hash(s);
    *ret = TAKE_PTR(s);
    return 0;
}

const char *local_file_name(const char *path)
{
    const char *slash = strrchr(path, '/');

    return slash != NULL ? slash + 1 : path;
}

char *local_file_template_path(const char *path, const char *template_name)
{
    const char *slash = strrchr(path, '/');

    return xasprintf("%.*s%s", slash != NULL ? (int)(slash + 1 - path) : 0, path, template_name);
}

char *local_file_misnamed(const char *path)
{
    const size_t size = strlen(path) - (str_has_suffix(path, ".service") ? strlen(".service") : 0);
    _cleanup_(freep) char *file = xstrndup(path, size);
    struct stat st;

    if (size == strlen(path) || stat(file, &st) < 0 || !S_ISREG(st.st_mode))
        return xstrdup("");
    return xasprintf(": %s exists, but a unit file's name must end in .service, .timer or another unit type",
                     file);
}
