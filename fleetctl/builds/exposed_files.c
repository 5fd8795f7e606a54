/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/builds/exposed_files.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "fleetctl/files/private_files.h"

#define IGNORE_FILE_MAX ((size_t)1 << 20)
#define KEY_FILE_MAX    ((size_t)32 * 1024)
#define VISITED_MAX     20000u /* Entries of the context, those nearest to its top first. */
#define NAMED_MAX       20u

/* ---- the ignore file ---- */

/* The builder reads only the first of these files that exists. */
static void read_ignored(const struct recipe *recipe, bool is_podman, struct strlist *ret)
{
    _cleanup_(freep) char *directory = xasprintf("%s/", recipe->context);
    const char *const stems[] = {recipe->file ?: directory, directory};

    for (size_t i = 0; i < 2 * ARRAY_SIZE(stems); i++) {
        _cleanup_(freep) char *path = xasprintf("%s.%signore", stems[i / 2],
                                                is_podman && i % 2 == 0 ? "container" : "docker"),
                              *text = NULL;

        if (file_read_at(AT_FDCWD, path, FILE_REGULAR, IGNORE_FILE_MAX, &text, NULL) < 0)
            continue;
        for (char *c = text; (c = strchr(c, '\r')) != NULL;)
            *c = '\n';
        strlist_add_split(ret, text, '\n');
        return;
    }
}

/* For a path within the context. The last pattern that matches decides. */
static bool is_ignored(const struct strlist *patterns, const char *path)
{
    for (size_t i = patterns->count; i-- > 0;) {
        const bool is_exception = patterns->items[i][0] == '!';
        const char *start = patterns->items[i] + is_exception, *rest = path;
        const bool has_any_depth = strstr(start, "**/") != NULL;
        _cleanup_(freep) char *pattern = NULL;

        while (start[0] == '/' || str_has_prefix(start, "./") || str_has_prefix(start, "**/"))
            start = strchr(start, '/') + 1;
        pattern = xstrndup(start, strlen(start) - str_has_suffix(start, "/"));
        for (; rest != NULL; rest = has_any_depth ? strchr(rest + 1, '/') : NULL)
            if (fnmatch(pattern, rest + (rest[0] == '/'), FNM_PATHNAME | FNM_LEADING_DIR) == 0)
                return !is_exception;
    }
    return false;
}

/* Whether an exception may bring back a file from a directory that is ignored. */
static bool has_inner_exception(const struct strlist *patterns)
{
    for (size_t i = 0; i < patterns->count; i++)
        if (patterns->items[i][0] == '!' && strchr(patterns->items[i], '/') != NULL)
            return true;
    return false;
}

/* ---- the search ---- */

struct search {
    const char *context;
    struct strlist patterns;
    struct strlist directories; /* "" or "PATH/". A visit appends to them. */
    struct name_map found;      /* Path -> const char *: what it has. */
    unsigned visited;
};

static void search_done(struct search *search)
{
    strlist_done(&search->patterns);
    strlist_done(&search->directories);
    name_map_done(&search->found, NULL);
}

static void add_found(struct search *search, const char *path, const char *what)
{
    if (!is_ignored(&search->patterns, path))
        *NAME_MAP_ENSURE(&search->found, path, const char *) = what;
}

static bool has_key(const char *path)
{
    _cleanup_(freep) char *text = NULL;

    return file_read_at(AT_FDCWD, path, FILE_REGULAR | FILE_NO_LINK, KEY_FILE_MAX, &text, NULL) >= 0 &&
           private_files_has_key(text);
}

static void visit(struct search *search, const char *directory, const char *name)
{
    /* The keys in these belong to the tests of other people's packages. */
    static const char *const packages[] = {"node_modules", "site-packages", "vendor"};
    _cleanup_(freep) char *path = xasprintf("%s%s", directory, name),
                          *whole = xasprintf("%s/%s", search->context, path);
    const bool is_excluded = is_ignored(&search->patterns, path);
    struct stat st;

    if (directory[0] == '\0' && private_files_is_dotenv(name))
        add_found(search, path, "");
    if (lstat(whole, &st) < 0 || STR_INDEX(packages, name) >= 0)
        return;
    if (S_ISDIR(st.st_mode) && streq(name, ".git"))
        add_found(search, path, ", with its history and its remotes' passwords,");
    else if (S_ISDIR(st.st_mode) && (!is_excluded || has_inner_exception(&search->patterns)))
        strlist_take(&search->directories, xasprintf("%s/", path));
    else if (S_ISREG(st.st_mode) && !is_excluded && has_key(whole))
        add_found(search, path, ", which has a private key,");
}

static void search_context(struct search *search)
{
    strlist_add(&search->directories, "");
    for (size_t i = 0; i < search->directories.count && search->visited < VISITED_MAX; i++) {
        _cleanup_(freep) char *whole = xasprintf("%s/%s", search->context, search->directories.items[i]);
        _cleanup_(closedirp) DIR *dir = opendir(whole);

        DIRECTORY_FOREACH (entry, dir)
            if (search->visited++ < VISITED_MAX)
                visit(search, search->directories.items[i], entry->d_name);
    }
}

static void add_secret_files(struct search *search, const struct strlist *files)
{
    _cleanup_(freep) char *context = realpath(search->context, NULL);

    for (size_t i = 0; i < files->count && context != NULL; i++) {
        _cleanup_(freep) char *real = realpath(files->items[i], NULL);
        const char *rest = real != NULL ? local_tree_below(real, context) : NULL;

        if (rest != NULL && strlen(rest) > 1)
            add_found(search, rest + 1, "");
    }
}

void exposed_files_warn(const struct recipe *recipe, bool is_podman, struct strlist *ret)
{
    _cleanup_(search_done) struct search search = {.context = recipe->context};
    _cleanup_(strlist_done) struct strlist paths = {0};

    read_ignored(recipe, is_podman, &search.patterns);
    add_secret_files(&search, &recipe->secret_files);
    search_context(&search);
    for (const void *one = name_map_first(&search.found); one != NULL && paths.count < NAMED_MAX;
         one = name_map_next(one))
        strlist_add(&paths, name_map_name(one));
    strlist_sort(&paths);
    for (size_t i = 0; i < paths.count; i++)
        strlist_take(ret,
                     xasprintf("the build can copy %s/%s%s into the image: add %s to .dockerignore",
                               recipe->context, paths.items[i],
                               *(const char **)name_map_get(&search.found, paths.items[i]), paths.items[i]));
    if (name_map_count(&search.found) > NAMED_MAX)
        strlist_take(ret, xasprintf("the build can copy %zu more files with secrets from %s into the image",
                                    name_map_count(&search.found) - NAMED_MAX, recipe->context));
}
