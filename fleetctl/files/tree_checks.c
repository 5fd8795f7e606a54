/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/files/tree_checks.h"

#include <errno.h>
#include <fnmatch.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/files/private_files.h"
#include "units/files/private_paths.h"
#include "units/requirements.h"
#include "units/slips.h"

#define OWN_PREFIX      "%Y/"
#define LINKS_NAMED_MAX 5u

/* The entry for a word of the unit file; NULL: it names none. */
static const struct manifest_entry *find_entry(const struct local_file *unit, const char *word)
{
    return str_has_prefix(word, OWN_PREFIX) ? manifest_find(&unit->tree.manifest, word + strlen(OWN_PREFIX))
                                            : NULL;
}

static void warn(struct local_file *unit, char *what, const char *suggestion)
{
    unit_warnings_add(&unit->notes, 0, what, xstrdup(suggestion));
}

/* A command with the prefix "-" may fail. */
static int check_program(struct local_file *unit, const struct unit_option *option, struct err *err)
{
    _cleanup_(strlist_done) struct strlist words = {0};
    _cleanup_(strbuf_done) struct strbuf text = {0};
    const struct manifest_entry *entry;

    xfleet_split_words(option->value, &words);
    entry = words.count > 0 ? find_entry(unit, words.items[0] + strspn(words.items[0], "@:+!")) : NULL;
    if (entry != NULL && entry->kind == MANIFEST_FILE)
        return err_set(err, -EINVAL, "%s=: %s is not executable; run chmod +x on it", option->name,
                       entry->path);
    if (entry != NULL && local_tree_load_small(&unit->tree, entry, &text) &&
        str_has_prefix(text.text, "#!") && text.text[strcspn(text.text, "\r\n")] == '\r')
        warn(unit,
             xasprintf("%s has Windows line endings, so its first line names no interpreter", entry->path),
             "convert it with dos2unix; fleet changes no bytes");
    return 0;
}

static bool has_dynamic_port(const struct local_file *unit)
{
    _cleanup_(requirements_freep) struct requirements *r = requirements_new(unit->file, NULL);

    return r->service.dynamic;
}

static void check_environment_file(struct local_file *unit, const struct manifest_entry *entry,
                                   bool is_for_podman)
{
    _cleanup_(strbuf_done) struct strbuf text = {0};

    if (private_path_has_variables(entry->path) || !local_tree_load_small(&unit->tree, entry, &text))
        return;
    slips_find_in_environment(entry->path, text.text, is_for_podman, &unit->notes);
    /* An add-on's settings have been checked where they were written. */
    if (!is_for_podman && unit_file_get(unit->file, XFLEET_SECTION, "AddOn") == NULL)
        slips_find_joined_words(entry->path, text.text, &unit->notes);
    /* systemd lets EnvironmentFile= override Environment=, which has the dynamic port. */
    if (!is_for_podman && (str_has_prefix(text.text, "PORT=") || strstr(text.text, "\nPORT=") != NULL) &&
        has_dynamic_port(unit))
        warn(unit, xasprintf("PORT= in %s overrides the port of DynamicPort=yes", entry->path),
             "remove it, or make it a default with Environment=PORT=");
    /* systemd and Podman take a byte order mark for a part of the first name. */
    if (str_has_prefix(text.text, "\xef\xbb\xbf"))
        warn(unit, xasprintf("%s begins with a byte order mark, so its first line is lost", entry->path),
             "convert it with dos2unix; fleet changes no bytes");
}

/* A Quadlet file may name the file by a relative path. */
static void check_environment(struct local_file *unit, const struct unit_option *option)
{
    const char *path = option->value + (option->value[0] == '-');

    if (str_has_prefix(path, OWN_PREFIX) || str_has_prefix(path, "./"))
        path = strchr(path, '/') + 1;
    for (size_t i = 0; i < unit->tree.manifest.count; i++) {
        const struct manifest_entry *entry = &unit->tree.manifest.entries[i];

        if (streq(path, entry->path) || fnmatch(path, entry->path, FNM_PATHNAME | FNM_PERIOD) == 0)
            check_environment_file(unit, entry, streq(option->section, "Container"));
    }
}

/* Warns of a program that is a link into another directory, and returns whether it is one. */
static bool check_link(struct local_file *unit, const struct manifest_entry *entry)
{
    _cleanup_(freep) char *path = local_tree_path(&unit->tree, entry), *real = realpath(path, NULL),
                          *from = local_tree_directory_of(path),
                          *to = real != NULL ? local_tree_directory_of(real) : NULL;

    if (from == NULL || to == NULL || streq(from, to))
        return false;
    warn(unit,
         xasprintf("the program %s is a link, and is sent as a copy, which does not find the files beside %s",
                   entry->path, real),
         "run the link's target, and replace such links by scripts");
    return true;
}

static bool is_command(const struct unit_option *option)
{
    return (streq(option->section, "Service") || streq(option->section, XFLEET_SECTION)) &&
           str_has_prefix(option->name, "Exec") && !str_has_suffix(option->name, "Paths") &&
           !str_has_suffix(option->name, "Path");
}

/* Whether a later, empty assignment resets the option. */
static bool is_reset(const struct unit_file *file, size_t index)
{
    for (size_t i = index + 1; i < file->count; i++)
        if (file->options[i].value[0] == '\0' && streq(file->options[i].name, file->options[index].name))
            return true;
    return false;
}

int tree_check(struct local_file *unit, struct err *err)
{
    int r = 0;

    for (size_t i = 0; i < unit->file->count && r == 0; i++) {
        const struct unit_option *option = &unit->file->options[i];

        if (is_command(option) && strstr(option->value, OWN_PREFIX) != NULL && !is_reset(unit->file, i))
            r = check_program(unit, option, err);
        else if (streq(option->name, "EnvironmentFile") && !is_reset(unit->file, i))
            check_environment(unit, option);
    }
    for (size_t i = 0, links = 0; i < unit->tree.manifest.count && links < LINKS_NAMED_MAX; i++)
        if (unit->tree.manifest.entries[i].kind == MANIFEST_PROGRAM)
            links += check_link(unit, &unit->tree.manifest.entries[i]);
    private_files_check(unit);
    return r;
}
