/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/files/tree_checks.h"

#include <errno.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/files/private_files.h"
#include "units/requirements.h"

#define OWN_PREFIX "%Y/"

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

/* A Quadlet file names the file by a relative path. Its container does not listen on the dynamic port. */
static void check_environment(struct local_file *unit, const struct unit_option *option)
{
    const char *path = option->value + (option->value[0] == '-');
    const struct manifest_entry *own = find_entry(unit, path);
    const struct manifest_entry *entry =
        own ?: manifest_find(&unit->tree.manifest, path + (str_has_prefix(path, "./") ? 2 : 0));
    _cleanup_(strbuf_done) struct strbuf text = {0};

    if (entry == NULL || !local_tree_load_small(&unit->tree, entry, &text))
        return;
    /* systemd lets EnvironmentFile= override Environment=, which has the dynamic port. */
    if (own != NULL && (str_has_prefix(text.text, "PORT=") || strstr(text.text, "\nPORT=") != NULL) &&
        has_dynamic_port(unit))
        warn(unit, xasprintf("PORT= in %s overrides the port of DynamicPort=yes", entry->path),
             "remove it, or make it a default with Environment=PORT=");
    /* systemd and Podman take a byte order mark for a part of the first name. */
    if (str_has_prefix(text.text, "\xef\xbb\xbf"))
        warn(unit, xasprintf("%s begins with a byte order mark, so its first line is lost", entry->path),
             "convert it with dos2unix; fleet changes no bytes");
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
    private_files_check(unit);
    return r;
}
