/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/checkout.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "fleetctl/program.h"
#include "units/directory/repository.h"

#define GIT_FILE_MAX ((size_t)1 << 20)
#define GIT_LIMIT_MS 5000u
#define SOURCES_MAX  4u /* Local repositories that are read: the checkout, its remotes, and theirs. */

static bool has_entry(const char *directory, const char *name)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", directory, name);

    return access(path, F_OK) == 0;
}

/* NULL: the directory is in no checkout. */
static char *find_top(const char *real)
{
    _cleanup_(freep) char *top = xstrdup(real);

    while (top[0] != '\0' && !has_entry(top, ".git"))
        *(strrchr(top, '/') ?: top) = '\0';
    return top[0] != '\0' ? TAKE_PTR(top) : NULL;
}

char *checkout_directory_name(const char *real)
{
    _cleanup_(freep) char *top = find_top(real);

    if (top == NULL)
        return xstrdup(real);
    return xasprintf(".%s", streq(top, real) ? strrchr(real, '/') : real + strlen(top));
}

static bool read_lines(const char *directory, const char *name, struct strlist *ret)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", directory, name), *text = NULL;

    if (file_read_at(AT_FDCWD, path, FILE_REGULAR, GIT_FILE_MAX, &text, NULL) == 0)
        strlist_add_split(ret, text, '\n');
    return ret->count > 0;
}

/* The directory that an entry is, or names behind 'prefix' (gitrepository-layout(5)). Without the entry, it
 * is 'directory' itself. */
static char *follow(const char *directory, const char *name, const char *prefix)
{
    _cleanup_(strlist_done) struct strlist lines = {0};

    if (!has_entry(directory, name))
        return xstrdup(directory);
    if (read_lines(directory, name, &lines) && str_has_prefix(lines.items[0], prefix))
        name = lines.items[0] + strlen(prefix);
    return name[0] == '/' ? xstrdup(name) : xasprintf("%s/%s", directory, name);
}

static void add_first_commit(const char *git, struct strbuf *marks)
{
    /* Without a protocol, a partial clone fetches nothing, and so runs no command of its configuration. */
    static const char *const environment[] = {"GIT_ALLOW_PROTOCOL=", NULL};
    const char *const argv[] = {"git",  "--git-dir", git, "rev-list", "--first-parent", "--max-parents=0",
                                "HEAD", "--",        NULL};
    _cleanup_(strbuf_done) struct strbuf output = {0}, errors = {0};

    if (program_run(argv, environment, GIT_LIMIT_MS, &output, &errors) == 0 && output.size > 0)
        repository_add_mark(marks, MARK_COMMIT, output.text);
}

/* Appends the local remotes to 'sources'. Reads the configuration itself, because many CI images lack git. */
static void add_marks(const char *top, struct strlist *sources, struct strbuf *marks)
{
    _cleanup_(freep) char *git = follow(top, ".git", "gitdir: "), *common = follow(git, "commondir", ""),
                          *real = realpath(common, NULL);
    _cleanup_(strlist_done) struct strlist lines = {0};
    bool is_clone = has_entry(common, "shallow"), is_in_remote = false;

    if (real == NULL || !read_lines(real, "config", &lines))
        return;
    if (!is_clone)
        add_first_commit(git, marks);
    for (size_t i = 0; i < lines.count; i++) {
        char url[1024];

        if (lines.items[i][0] == '[')
            is_in_remote = str_has_prefix(lines.items[i], "[remote ");
        if (!is_in_remote || sscanf(lines.items[i], " url = %1023[^\r]", url) != 1)
            continue;
        is_clone = true;
        repository_add_mark(marks, MARK_REMOTE, url);
        if (url[0] == '/' || str_has_prefix(url, "file://"))
            strlist_add(sources, strchr(url, '/'));
    }
    if (!is_clone)
        repository_add_mark(marks, MARK_PATH, real);
}

char *checkout_marks(const char *real)
{
    _cleanup_(strlist_done) struct strlist sources = {0};
    struct strbuf marks = {0};
    char *top = find_top(real);

    if (top != NULL)
        strlist_take(&sources, top);
    for (size_t i = 0; i < sources.count && i < SOURCES_MAX; i++)
        add_marks(sources.items[i], &sources, &marks);
    return strbuf_take(&marks);
}
