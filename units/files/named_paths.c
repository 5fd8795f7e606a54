/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/files/named_paths.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/quadlet/quadlet.h"
#include "units/text.h"
#include "units/xfleet.h"

#define BLANKS        " \t\r\n"
#define LIST_ENDS     ":,;"                        /* They end a path in any word, */
#define SCRIPT_ENDS   LIST_ENDS BLANKS "\"'`|&<>)" /* and these in a command for a shell. */
#define EXEC_PREFIXES "-@:+!|"
#define READINGS_MAX  16u /* Of one path. */

/* A word of a value, without systemd's quotes and escapes. */
struct word {
    const struct unit_option *option;
    const char *text;
    bool is_whole;      /* The option takes one path, which may have blanks. */
    bool is_script;     /* A shell will split the word. */
    bool may_be_script; /* A program may split it. */
};

struct search {
    named_path_exists *exists;
    void *data;
    struct strlist *found;
    unsigned count;
    bool has_stray;
    struct err *err;
};

/* ---- options ---- */

static bool is_command(const struct unit_option *option)
{
    return str_has_prefix(option->name, "Exec") && !str_has_suffix(option->name, "Paths") &&
           !str_has_suffix(option->name, "Path");
}

static bool is_condition(const struct unit_option *option)
{
    return str_has_prefix(option->name, "Condition") || str_has_prefix(option->name, "Assert");
}

static bool may_name_paths(const struct unit_option *option)
{
    if (strstr(option->value, "%Y") == NULL)
        return false;
    if (streq(option->section, XFLEET_SECTION))
        return is_command(option);
    return !str_has_prefix(option->section, "X-") && !str_has_prefix(option->name, "X-") &&
           !streq(option->name, "Description") && !streq(option->name, "Documentation");
}

static bool takes_one_path(const struct unit_option *option)
{
    static const char *const names[] = {
        "EnvironmentFile",
        "LoadCredential",
        "LoadCredentialEncrypted",
        "RootHash",
        "RootHashSignature",
        "RootImage",
        "RootVerity",
        "SourcePath",
        "StandardInput",
        "What",
        "WorkingDirectory",
    };

    return STR_INDEX(names, option->name) >= 0 || is_condition(option);
}

/* What to do instead of an option that writes to its path; NULL: it does not. */
static const char *instead_of_writing(const struct unit_option *option)
{
    static const char *const names[] = {"PIDFile", "ReadWritePaths", "StandardError", "StandardOutput"};

    if (streq(option->name, "RootDirectory"))
        return "use RootImage= with a squashfs image";
    if (streq(option->name, "BindPaths"))
        return "use BindReadOnlyPaths=, or StateDirectory= for data";
    return STR_INDEX(names, option->name) >= 0 ? "use StateDirectory= or RuntimeDirectory=" : NULL;
}

/* ---- one path ---- */

/* Whether only the option's prefixes, such as "-", stand before 'at'. */
static bool begins_word(const struct word *word, const char *at)
{
    return strspn(word->text, EXEC_PREFIXES) >= (size_t)(at - word->text);
}

/* Whether the %Y at 'at' begins a path. In "date +%Y/%m" and "/backup/%Y/" the author means a year. */
static bool begins_path(const struct word *word, const char *at, bool is_program)
{
    const bool is_first =
        begins_word(word, at) && (at == word->text || is_program || !is_command(word->option));

    if (at[2] == '/')
        return is_first || strchr("+/", at[-1]) == NULL ||
               (at - word->text > 1 && strncmp(at - 2, "//", 2) == 0);
    return strchr(SCRIPT_ENDS, at[2]) != NULL && (is_first || strchr(SCRIPT_ENDS "=", at[-1]) != NULL);
}

static bool is_optional(const struct word *word, const char *at)
{
    if (is_condition(word->option))
        return word->option->name[0] == 'C' || at > word->text;
    return !is_command(word->option) && word->text[0] == '-' && begins_word(word, at);
}

/* The size of the most likely reading of the text at 'at'. */
static size_t likely_size(const struct word *word, const char *at)
{
    if (word->is_whole)
        return strlen(at);
    if (at > word->text && strchr("\"'", at[-1]) != NULL)
        return (size_t)(strchrnul(at, at[-1]) - at);
    return strcspn(at, word->is_script || word->text + strcspn(word->text, BLANKS) < at ? SCRIPT_ENDS
                                                                                        : LIST_ENDS);
}

/* Returns the path that the 'size' bytes from "%Y" on name, as a manifest would have it. NULL: they have a
 * further specifier. */
static char *read_path(const char *at, size_t size)
{
    _cleanup_(freep) char *text = xstrndup(at + 2, size - 2);
    _cleanup_(strbuf_done) struct strbuf path = {0};
    char *rest = text;

    for (const char *name; (name = strsep(&rest, "/")) != NULL;) {
        if (name[0] == '\0' || streq(name, "."))
            continue;
        strbuf_add(&path, path.size > 0 ? "/" : "");
        for (const char *p = name; *p != '\0'; p++) {
            if (*p == '%' && *++p != '%')
                return NULL;
            strbuf_add_bytes(&path, p, 1);
        }
    }
    return strbuf_take(&path);
}

static bool try_reading(struct search *search, const char *at, size_t size)
{
    _cleanup_(freep) char *path = read_path(at, size);

    if (path == NULL || manifest_check_path(path, NULL) < 0 || !search->exists(path, false, search->data))
        return false;
    strlist_add(search->found, path);
    return true;
}

/* Adds the longest reading that exists. */
static bool try_readings(struct search *search, const struct word *word, const char *at, size_t likely)
{
    size_t sizes[READINGS_MAX], count = 0;

    for (size_t size = word->may_be_script ? 2 : likely; count < READINGS_MAX; size++) {
        size += word->is_whole ? 0 : strcspn(at + size, SCRIPT_ENDS);
        if (size > MANIFEST_PATH_MAX + strlen("%Y/"))
            break;
        sizes[count++] = size;
        if (at[size] == '\0')
            break;
    }
    while (count > 0)
        if (try_reading(search, at, sizes[--count]))
            return true;
    return false;
}

static int resolve(struct search *search, const struct word *word, const char *at, size_t likely)
{
    _cleanup_(freep) char *path = read_path(at, likely);
    const char *instead = instead_of_writing(word->option);

    if (instead != NULL)
        return err_set(search->err, -EINVAL, "the unit's files are read-only; %s", instead);
    if (try_readings(search, word, at, likely))
        return 0;
    if (path == NULL)
        return err_set(search->err, -EINVAL,
                       "a path below %%Y/ cannot have a specifier, because all instances get the same files");
    if (path[0] == '\0' && (streq(word->option->name, "Volume") || streq(word->option->name, "Mount")))
        return err_set(
            search->err, -EINVAL,
            "the whole directory cannot be sent: move the files into a subdirectory, and mount that");
    if (path[0] == '\0')
        return err_set(search->err, -EINVAL,
                       "name a file or subdirectory below %%Y/, not the whole directory (a year for date(1) "
                       "is %%%%Y)");
    if (manifest_check_path(path, search->err) < 0)
        return -EINVAL;
    if (strpbrk(path, "*?[") != NULL && search->exists(path, true, search->data)) {
        strlist_add(search->found, path);
        return 0;
    }
    return is_optional(word, at)
               ? 0
               : err_set(search->err, -EINVAL, "no such file or directory beside the unit file");
}

static int search_word(struct search *search, const struct word *word, bool is_program)
{
    for (const char *at = strchr(word->text, '%'); at != NULL && at[1] != '\0'; at = strchr(at + 2, '%')) {
        size_t likely;

        if (at[1] != 'Y')
            continue;
        if (!begins_path(word, at, is_program)) {
            search->has_stray = true;
            continue;
        }
        if (++search->count > NAMED_PATHS_MAX)
            return err_set(search->err, -EINVAL, "the unit names more than %u paths below %%Y/",
                           NAMED_PATHS_MAX);
        likely = likely_size(word, at);
        if (search->exists != NULL && resolve(search, word, at, likely) < 0)
            return err_prefix(search->err, -EINVAL, "%s= names %.*s", word->option->name,
                              likely < 300 ? (int)likely : 300, at);
    }
    return 0;
}

static int search_option(struct search *search, const struct unit_option *option)
{
    _cleanup_(strlist_done) struct strlist words = {0};
    _cleanup_(freep) char *value = NULL;
    int r = 0;

    if (!may_name_paths(option))
        return 0;
    value = xfleet_join_lines(option->value);
    if (takes_one_path(option))
        return search_word(search, &(struct word){.option = option, .text = value, .is_whole = true}, false);
    text_split_words(value, is_command(option), &words);
    for (size_t i = 0; i < words.count && r == 0; i++) {
        const char *before = i > 0 ? words.items[i - 1] : "";
        const bool follows_c = i > 1 && before[0] == '-' && str_has_suffix(before, "c");
        const struct word word = {
            .option = option,
            .text = words.items[i],
            .is_script = follows_c && str_has_suffix(words.items[i - 2], "sh"),
            .may_be_script = follows_c || streq(option->name, "Environment"),
        };

        r = search_word(search, &word, i == 0 || streq(before, ";"));
    }
    return r;
}

/* In a Quadlet file, relative paths mean the same as those below %Y/. */
static int search_relative(struct search *search, const struct unit_option *option)
{
    _cleanup_(strlist_done) struct strlist values = {0};

    quadlet_split(option, &values);
    for (size_t i = 0; i < values.count; i++) {
        _cleanup_(freep) char *path = quadlet_relative_path(option, values.items[i]),
                              *text = path != NULL ? xasprintf("%%Y/%s", path) : NULL;

        if (path == NULL)
            continue;
        if (++search->count > NAMED_PATHS_MAX)
            return err_set(search->err, -EINVAL, "the unit names more than %u files", NAMED_PATHS_MAX);
        if (resolve(search, &(struct word){.option = option, .text = text, .is_whole = true}, text,
                    strlen(text)) < 0)
            return err_prefix(search->err, -EINVAL, "%s= names %.300s", option->name, path);
    }
    return 0;
}

/* ---- interface ---- */

int named_paths_find(const struct unit_file *file, named_path_exists *exists, void *data, struct strlist *ret,
                     struct err *err)
{
    struct search search = {.exists = exists, .data = data, .found = ret, .err = err};
    const bool is_quadlet = quadlet_stored_name(file) != NULL;
    int r = 0;

    for (size_t i = 0; i < file->count && r == 0; i++) {
        r = search_option(&search, &file->options[i]);
        if (r == 0 && is_quadlet)
            r = search_relative(&search, &file->options[i]);
    }
    return r;
}

static bool is_in_manifest(const char *path, bool is_pattern, void *data)
{
    const struct manifest *manifest = data;

    for (size_t i = 0; is_pattern && i < manifest->count; i++)
        if (fnmatch(path, manifest->entries[i].path, FNM_PATHNAME | FNM_PERIOD | FNM_LEADING_DIR) == 0)
            return true;
    return manifest_has(manifest, path);
}

int named_paths_check(const struct unit_file *file, const struct manifest *manifest, struct err *err)
{
    _cleanup_(strlist_done) struct strlist found = {0};

    return named_paths_find(file, is_in_manifest, (void *)manifest, &found, err);
}

bool named_paths_predate_files(const struct unit_file *file)
{
    return manifest_of_unit(file) == NULL && quadlet_stored_name(file) == NULL &&
           named_paths_check(file, &(struct manifest){0}, NULL) < 0;
}

bool named_paths_has_stray(const struct unit_option *option)
{
    struct search search = {0};

    search_option(&search, option);
    return search.has_stray;
}
