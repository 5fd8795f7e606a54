/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/files/host_dropins.h"

#include <limits.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "units/name.h"
#include "units/text.h"

#define OWN_HEADER      "# Made by fleetd"
#define BYTE_ORDER_MARK "\xef\xbb\xbf"

static const char *last_part(const char *path)
{
    return strrchr(path, '/') != NULL ? strrchr(path, '/') + 1 : path;
}

static int cannot_read(const char *path, struct err *err)
{
    return err_set(err, -errno, "cannot read %s: %s", path, strerror(errno));
}

/* ---- the search ---- */

/* The names whose drop-ins count for a-b@1.service: itself, a-b@.service, a-.service, a-@1.service and
 * a-@.service. An earlier one hides a later one's file of the same name. */
static void add_stems(const char *name, struct strlist *stems)
{
    _cleanup_(freep) char *template = unit_name_template(name);
    struct unit_name_parts parts;

    if (unit_name_split(name, &parts) < 0)
        return;
    strlist_add(stems, name);
    if (template != NULL)
        strlist_add(stems, template);
    for (size_t size = parts.prefix_size; size-- > 2;)
        if (name[size - 1] == '-')
            strlist_take(stems, xasprintf("%.*s%s", (int)size, name, parts.suffix));
    for (size_t size = parts.prefix_size; template != NULL && size-- > 2;)
        if (name[size - 1] == '-') {
            strlist_take(stems, xasprintf("%.*s%s", (int)size, name, name + parts.prefix_size));
            strlist_take(stems, xasprintf("%.*s@%s", (int)size, name, parts.suffix));
        }
}

/* An alias is a link to the unit's file, or to its template. */
static void add_aliases(const char *directory, const char *unit, struct strlist *names)
{
    _cleanup_(freep) char *template = unit_name_template(unit), *instance = unit_name_instance_of(unit);
    _cleanup_(closedirp) DIR *dir = opendir(directory);

    DIRECTORY_FOREACH (entry, dir) {
        char target[PATH_MAX];
        const ssize_t size = entry->d_type == DT_LNK || entry->d_type == DT_UNKNOWN
                                 ? readlinkat(dirfd(dir), entry->d_name, target, sizeof target - 1)
                                 : -1;

        target[size > 0 ? size : 0] = '\0';
        if (streq(last_part(target), unit) ||
            (template != NULL && streq(last_part(target), template) && unit_name_is_template(entry->d_name)))
            strlist_take(names, unit_name_instance(entry->d_name, instance));
    }
}

static void add_unless_hidden(struct strlist *paths, const char *path)
{
    for (size_t i = 0; i < paths->count; i++)
        if (streq(last_part(paths->items[i]), last_part(path)))
            return;
    strlist_add(paths, path);
}

/* 'names' gets the name of each file, also of a hidden one; NULL: nothing does. */
static int add_files(const char *directory, const char *stem, struct strlist *paths, struct strlist *names,
                     struct err *err)
{
    _cleanup_(freep) char *dropin_directory = xasprintf("%s/%s.d", directory, stem);
    _cleanup_(closedirp) DIR *dir = opendir(dropin_directory);
    const int error = errno;
    struct stat st;

    /* A link may lead to a place that fleetd's sandbox hides. */
    if (dir == NULL &&
        (error == ENOTDIR || error == ENAMETOOLONG || (error == ENOENT && lstat(dropin_directory, &st) < 0)))
        return 0;
    if (dir == NULL)
        return cannot_read(dropin_directory, err);
    DIRECTORY_FOREACH (entry, dir) {
        _cleanup_(freep) char *path = xasprintf("%s/%s", dropin_directory, entry->d_name);

        if (entry->d_name[0] == '.' || !str_has_suffix(entry->d_name, ".conf") || entry->d_type == DT_DIR)
            continue;
        add_unless_hidden(paths, path);
        if (names != NULL && !strlist_has(names, entry->d_name))
            strlist_add(names, entry->d_name);
    }
    return 0;
}

static int add_files_of(const char *name, const struct strlist *directories, struct strlist *paths,
                        struct err *err)
{
    _cleanup_(strlist_done) struct strlist stems = {0};
    int r = 0;

    add_stems(name, &stems);
    for (size_t i = 0; i < directories->count; i++)
        for (size_t j = 0; j < stems.count && r >= 0; j++)
            r = add_files(directories->items[i], stems.items[j], paths, NULL, err);
    return r;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp(last_part(*(char *const *)a), last_part(*(char *const *)b));
}

static int find(const struct dropin_search *search, struct strlist *paths, struct strlist *general,
                struct err *err)
{
    const struct strlist *directories = search->directories;
    _cleanup_(strlist_done) struct strlist aliases = {0};
    int r = add_files_of(search->unit, directories, paths, err);
    struct stat st;

    strlist_copy(&aliases, search->aliases);
    for (size_t i = 0; i < directories->count; i++)
        add_aliases(directories->items[i], search->unit, &aliases);
    strlist_remove(&aliases, search->unit);
    for (size_t i = 0; i < aliases.count && r >= 0; i++)
        r = add_files_of(aliases.items[i], directories, paths, err);
    for (size_t i = 0; i < directories->count && r >= 0; i++)
        r = add_files(directories->items[i], strrchr(search->unit, '.') + 1, paths, general, err);
    for (size_t i = 0; i < search->loaded->count; i++)
        if (lstat(search->loaded->items[i], &st) == 0 || errno != ENOENT)
            add_unless_hidden(paths, search->loaded->items[i]);
    if (paths->count > 0)
        qsort(paths->items, paths->count, sizeof *paths->items, compare_names);
    strlist_sort(general);
    return r;
}

/* ---- the files ---- */

static char *trimmed(const char *start, const char *end)
{
    text_trim(&start, &end);
    return xstrndup(start, (size_t)(end - start));
}

static void take_line(struct strbuf *buffer, char **section, struct unit_file *options)
{
    _cleanup_(freep) char *raw = strbuf_take(buffer), *line = trimmed(raw, raw + strlen(raw));
    const char *end = line + strlen(line), *equals = strchr(line, '=');

    if (line[0] == '[' && end[-1] == ']') {
        free(*section);
        *section = xstrndup(line + 1, strlen(line) - 2);
    } else if (equals != NULL && *section != NULL) {
        /* A blank keeps a last backslash from continuing the line in the helper's file. */
        _cleanup_(freep) char *name = trimmed(line, equals), *value = trimmed(equals + 1, end),
                              *closed = xasprintf("%s%s", value, end[-1] == '\\' ? " " : "");

        unit_file_add(options, *section, name, closed);
    }
}

/* Follows systemd.syntax(7). unit_file_parse() has the first fleet's grammar, in which a comment that ends in
 * a backslash would hide a User= in the next line. */
static void parse(const char *text, size_t size, struct unit_file *options)
{
    _cleanup_(freep) char *section = NULL;
    const char *const end = text + size;
    struct strbuf line = {0};

    text += str_has_prefix(text, BYTE_ORDER_MARK) ? strlen(BYTE_ORDER_MARK) : 0;
    while (text < end) {
        const size_t length = strcspn(text, "\r\n");
        const char first = text[strspn(text, " \t")];
        size_t backslashes = 0;

        while (backslashes < length && text[length - 1 - backslashes] == '\\')
            backslashes++;
        if (first != '#' && first != ';') {
            strbuf_add_bytes(&line, text, length - backslashes % 2);
            if (backslashes % 2 == 1)
                strbuf_add(&line, " ");
            else
                take_line(&line, &section, options);
        }
        text += length + (str_has_prefix(text + length, "\r\n") ? 2 : 1);
    }
    take_line(&line, &section, options);
}

static int read_dropin(const char *path, struct unit_file *options, struct err *err)
{
    _cleanup_(freep) char *text = NULL;
    struct stat st;
    size_t size;
    int r;

    if (stat(path, &st) < 0)
        return cannot_read(path, err);
    if (!S_ISREG(st.st_mode)) /* A link to /dev/null only hides other files. */
        return 0;
    r = file_read(path, UNIT_FILE_SIZE_MAX, &text, &size);
    if (r == -EFBIG)
        return err_set(err, -E2BIG, "%s is larger than %d bytes", path, UNIT_FILE_SIZE_MAX);
    if (r < 0)
        return err_set(err, r, "cannot read %s: %s", path, strerror(-r));
    if (!str_has_prefix(text, OWN_HEADER) || strstr(last_part(path), "-fleet") == NULL)
        parse(text, size, options);
    return 0;
}

int host_dropins_read(const struct dropin_search *search, struct host_dropins *ret, struct err *err)
{
    _cleanup_(strlist_done) struct strlist paths = {0};
    int r = find(search, &paths, &ret->general, err);

    ret->options = unit_file_new();
    for (size_t i = 0; i < paths.count && r >= 0; i++)
        r = read_dropin(paths.items[i], ret->options, err);
    return r;
}
