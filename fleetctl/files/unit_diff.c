/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/files/unit_diff.h"

#include <errno.h>
#include <inttypes.h>
#include <spawn.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"
#include "fleetctl/files/stored.h"
#include "fleetctl/output/output.h"
#include "units/files/private_paths.h"
#include "units/quadlet/values.h"

/* A file in memory that diff(1) can read by its path. */
static int memory_file(const char *text)
{
    _cleanup_(closep) int fd = memfd_create("unit", 0);
    const size_t size = strlen(text);

    if (fd < 0 || write(fd, text, size) != (ssize_t)size || lseek(fd, 0, SEEK_SET) < 0)
        return -errno;
    return TAKE_FD(fd);
}

static int print_output(int fd)
{
    const off_t size = lseek(fd, 0, SEEK_END);
    _cleanup_(freep) char *text = xcalloc(1, (size_t)size + 1);

    if (pread(fd, text, (size_t)size, 0) != size)
        return -EIO;
    print_content(text);
    return 0;
}

/* Prints the differences of two texts by diff(1), and returns its exit code. */
static int text_diff_print(const char *old_label, const char *old_text, const char *new_label,
                           const char *new_text)
{
    _cleanup_(closep) int old_fd = memory_file(old_text), new_fd = memory_file(new_text),
                          out = memory_file("");
    _cleanup_(freep) char *old_path = xasprintf("/dev/fd/%d", old_fd),
                          *new_path = xasprintf("/dev/fd/%d", new_fd);
    char *argv[] = {"diff",   "-u",     "--label", (char *)old_label, "--label", (char *)new_label,
                    old_path, new_path, NULL};
    posix_spawn_file_actions_t actions;
    int status, r;
    pid_t pid;

    if (old_fd < 0 || new_fd < 0 || out < 0)
        return DIFF_FAILED;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, out, STDOUT_FILENO);
    r = posix_spawnp(&pid, argv[0], &actions, NULL, argv, environ);
    posix_spawn_file_actions_destroy(&actions);
    if (r != 0) {
        print_error("fleetctl diff needs the program diff: %s", strerror(r));
        return DIFF_FAILED;
    }
    if (waitpid(pid, &status, 0) != pid || !WIFEXITED(status) || print_output(out) < 0)
        return DIFF_FAILED;
    return WEXITSTATUS(status);
}

/* One side, with its files. */
struct version {
    const struct diff_side *side;
    struct manifest stored;
    const struct manifest *manifest;
};

static void version_done(struct version *version)
{
    manifest_done(&version->stored);
}

static bool is_local(const struct version *version)
{
    return version->side->tree != NULL && version->side->tree->manifest.count > 0;
}

static int version_read(struct ctl *ctl, struct version *version, struct err *err)
{
    version->manifest = is_local(version) ? &version->side->tree->manifest : &version->stored;
    return is_local(version) ? 0 : stored_manifest_read(ctl, version->side->text, &version->stored, err);
}

static bool has_variable(const struct unit_file *file, const char *assignment, size_t size)
{
    UNIT_OPTION_FOREACH (option, file, "Container", "Environment")
        if (strncmp(option->value + (option->value[0] == '"'), assignment, size + 1) == 0)
            return true;
    return false;
}

/* A diff often goes to a log. So it does not show the values that the other side has made private. */
static void mask_private(struct unit_file *file, const char *other_text)
{
    _cleanup_(unit_file_freep) struct unit_file *other = NULL;

    if (private_variables_path(file) != NULL ||
        unit_file_parse(other_text, strlen(other_text), &other, NULL) < 0 ||
        private_variables_path(other) == NULL)
        return;
    for (struct unit_option *option = file->options; option < file->options + file->count; option++) {
        const char *assignment = option->value + (option->value[0] == '"');
        const size_t size = strcspn(assignment, "=");
        char *masked;

        if (!streq(option->section, "Container") || !streq(option->name, "Environment") ||
            has_variable(other, assignment, size))
            continue;
        masked = xasprintf("%.*s=***", (int)size, assignment);
        free(option->value);
        option->value = masked;
    }
}

/* The hash of the manifest would only repeat that files differ. The caller owns the text. */
static char *text_to_show(const char *text, const char *other_text)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    char hash[FILE_HASH_SIZE];

    if ((!manifest_of_text(text, strlen(text), hash) && strstr(other_text, VARIABLES_DIRECTORY) == NULL) ||
        unit_file_parse(text, strlen(text), &file, NULL) < 0)
        return xstrdup(text);
    manifest_set_in_unit(file, NULL);
    mask_private(file, other_text);
    return unit_file_serialize(file, NULL);
}

static bool has_bytes(const struct manifest_entry *entry)
{
    return entry != NULL && entry->kind != MANIFEST_DIRECTORY;
}

static int load(struct ctl *ctl, const struct version *version, const struct manifest_entry *entry,
                struct strbuf *ret, struct err *err)
{
    strbuf_add(ret, "");
    if (!has_bytes(entry))
        return 0;
    return is_local(version) ? local_tree_load(version->side->tree, entry, ret, err)
                             : stored_file_read(ctl, entry->hash, ret, err);
}

/* The caller owns the text. */
static char *describe(const struct manifest_entry *entry)
{
    if (!has_bytes(entry))
        return xstrdup(entry == NULL ? "absent" : "an empty directory");
    return xasprintf("%" PRIu64 " bytes%s, SHA-256 %.12s", entry->size,
                     entry->kind == MANIFEST_PROGRAM ? ", executable" : "", entry->hash);
}

static void print_summary(const struct version versions[static 2], const char *path,
                          const struct manifest_entry *const entries[static 2])
{
    _cleanup_(freep) char *before = describe(entries[0]), *after = describe(entries[1]);

    print_line("File %%Y/%s of %s differs: %s -> %s", path, versions[1].side->label, before, after);
}

static char *label_of(const struct version *version, const char *path)
{
    char *label = xasprintf("%%Y/%s of %s", path, version->side->label);

    utf8_make_plain(label);
    return label;
}

/* A unified diff cannot show a binary or large file, an empty one that comes or goes, or a mode. */
static int compare_file(struct ctl *ctl, const struct version versions[static 2], const char *path,
                        struct err *err)
{
    const struct manifest_entry *old = manifest_find(versions[0].manifest, path),
                                *new = manifest_find(versions[1].manifest, path),
                                *const entries[] = {old, new};
    _cleanup_(strbuf_done) struct strbuf before = {0}, after = {0};
    _cleanup_(freep) char *old_label = label_of(&versions[0], path),
                          *new_label = label_of(&versions[1], path);
    const bool both = old != NULL && new != NULL;
    bool shows_lines = (old == NULL || !old->is_large) && (new == NULL || !new->is_large);
    int r = 0;

    if (both && old->kind == new->kind &&streq(old->hash, new->hash))
        return 0;
    if (private_path_has_variables(path)) {
        print_line("The private variables of %s differ", versions[1].side->label);
        return 0;
    }
    if (shows_lines)
        r = load(ctl, &versions[0], old, &before, err);
    if (shows_lines && r >= 0)
        r = load(ctl, &versions[1], new, &after, err);
    if (r < 0)
        return r;
    shows_lines = shows_lines && strlen(before.text) == before.size && strlen(after.text) == after.size &&
                  !streq(before.text, after.text);
    if (!shows_lines || (both && old->kind != new->kind))
        print_summary(versions, path, entries);
    if (shows_lines && text_diff_print(old_label, before.text, new_label, after.text) == DIFF_FAILED)
        return err_set(err, -EIO, "diff has failed for %s", path);
    return 0;
}

/* The line Image= shows that a built image differs. */
static bool is_of_image(const struct version *version, const char *path)
{
    return str_has_prefix(path, IMAGES_DIRECTORY) &&
           strstr(version->side->text, "Image=" QUADLET_SENT_DIRECTORY IMAGES_DIRECTORY) != NULL;
}

static int compare_files(struct ctl *ctl, const struct version versions[static 2], struct err *err)
{
    _cleanup_(strlist_done) struct strlist paths = {0};
    int r = 0;

    for (size_t v = 0; v < 2; v++)
        for (size_t i = 0; i < versions[v].manifest->count; i++)
            if (!is_of_image(&versions[v], versions[v].manifest->entries[i].path))
                strlist_add(&paths, versions[v].manifest->entries[i].path);
    strlist_sort(&paths);
    for (size_t i = 0; i < paths.count && r == 0; i++)
        if (i == 0 || !streq(paths.items[i - 1], paths.items[i]))
            r = compare_file(ctl, versions, paths.items[i], err);
    return r;
}

int unit_diff_print(struct ctl *ctl, const struct diff_side *before, const struct diff_side *after)
{
    _cleanup_(freep) char *old_text = text_to_show(before->text, after->text),
                          *new_text = text_to_show(after->text, before->text);
    struct version versions[] = {{.side = before}, {.side = after}};
    struct err err = {0};
    int r;

    if (streq(before->text, after->text))
        return DIFF_SAME;
    if (!streq(old_text, new_text) &&
        text_diff_print(before->label, old_text, after->label, new_text) == DIFF_FAILED)
        return DIFF_FAILED;
    r = version_read(ctl, &versions[0], &err);
    if (r == 0)
        r = version_read(ctl, &versions[1], &err);
    if (r == 0)
        r = compare_files(ctl, versions, &err);
    version_done(&versions[0]);
    version_done(&versions[1]);
    if (r < 0)
        ctl_fail(&err, r, "Error comparing the files of %s", after->label);
    return r < 0 ? DIFF_FAILED : DIFF_OTHER;
}
