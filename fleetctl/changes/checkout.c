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

char *checkout_top(const char *real)
{
    _cleanup_(freep) char *top = xstrdup(real);

    while (top[0] != '\0' && !has_entry(top, ".git"))
        *(strrchr(top, '/') ?: top) = '\0';
    return top[0] != '\0' ? TAKE_PTR(top) : NULL;
}

char *checkout_directory_name(const char *real)
{
    _cleanup_(freep) char *top = checkout_top(real);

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

bool checkout_find(const char *real, struct checkout *ret)
{
    char *top = checkout_top(real);

    if (top == NULL)
        return false;
    *ret = (struct checkout){.top = top, .git = follow(top, ".git", "gitdir: ")};
    ret->common = follow(ret->git, "commondir", "");
    return true;
}

void checkout_done(struct checkout *checkout)
{
    free(checkout->top);
    free(checkout->git);
    free(checkout->common);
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

/* After "git init; git fetch URL; git checkout FETCH_HEAD", no remote has the URL. It is the last word of the
 * first line of FETCH_HEAD, which begins with the commit that is checked out. */
static void add_fetched_url(const char *git, struct strlist *urls)
{
    _cleanup_(strlist_done) struct strlist head = {0}, fetched = {0};
    const char *url;

    if (!read_lines(git, "HEAD", &head) || !read_lines(git, "FETCH_HEAD", &fetched) ||
        !str_has_prefix(fetched.items[0], head.items[0]))
        return;
    url = strstr(fetched.items[0], "' of ");
    if (url != NULL)
        strlist_add(urls, url + strlen("' of "));
    else if ((url = strrchr(fetched.items[0], '\t')) != NULL)
        strlist_add(urls, url + 1);
}

/* Appends the URLs of the repository at 'top'. Reads the configuration itself, because many CI images lack
 * git. Returns whether there is a repository. */
static bool find_urls(const char *top, struct strlist *urls)
{
    _cleanup_(freep) char *git = follow(top, ".git", "gitdir: "), *common = follow(git, "commondir", "");
    _cleanup_(strlist_done) struct strlist lines = {0};
    bool is_in_remote = false;

    if (!read_lines(common, "config", &lines))
        return false;
    for (size_t i = 0; i < lines.count; i++) {
        char url[1024];

        if (lines.items[i][0] == '[')
            is_in_remote = str_has_prefix(lines.items[i], "[remote ");
        if (is_in_remote && sscanf(lines.items[i], " url = %1023[^\r]", url) == 1)
            strlist_add(urls, url);
    }
    if (urls->count == 0)
        add_fetched_url(git, urls);
    return true;
}

/* Whether a local remote is itself only a checkout of another repository, such as the workspace of a CI job.
 * A bare repository is none: it may be a project of its own that was cloned from a template. */
static bool is_workspace(const char *path)
{
    _cleanup_(freep) char *top =
        xstrndup(path, strlen(path) - (str_has_suffix(path, "/.git") ? strlen("/.git") : 0));
    _cleanup_(strlist_done) struct strlist urls = {0};

    return has_entry(top, ".git") && find_urls(top, &urls) && urls.count > 0;
}

/* Appends the local remotes to 'sources', and those that identify the repository to 'remotes'. */
static void add_marks(const char *top, struct strlist *sources, struct strlist *remotes, struct strbuf *marks)
{
    _cleanup_(freep) char *git = follow(top, ".git", "gitdir: "), *common = follow(git, "commondir", ""),
                          *real = realpath(common, NULL);
    _cleanup_(strlist_done) struct strlist urls = {0};
    const bool is_shallow = has_entry(common, "shallow");

    if (real == NULL || !find_urls(top, &urls))
        return;
    if (!is_shallow)
        add_first_commit(git, marks);
    for (size_t i = 0; i < urls.count; i++) {
        const char *url = urls.items[i],
                   *path = url[0] == '/' || str_has_prefix(url, "file://") ? strchr(url, '/') : NULL;

        if (path != NULL)
            strlist_add(sources, path);
        if (path != NULL && is_workspace(path))
            continue;
        repository_add_mark(marks, MARK_REMOTE, url);
        strlist_add(remotes, url);
    }
    if (!is_shallow && urls.count == 0)
        repository_add_mark(marks, MARK_PATH, real);
}

char *checkout_marks(const char *real)
{
    _cleanup_(strlist_done) struct strlist sources = {0}, remotes = {0};
    struct strbuf marks = {0};
    char *top = checkout_top(real);

    if (top != NULL)
        strlist_take(&sources, top);
    for (size_t i = 0; i < sources.count && i < SOURCES_MAX; i++)
        add_marks(sources.items[i], &sources, &remotes, &marks);
    for (size_t i = 0; i < remotes.count; i++) /* They say least, so they get the space that is left. */
        repository_add_mark(&marks, MARK_NAME, remotes.items[i]);
    return strbuf_take(&marks);
}
