/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/releases/commit.h"

#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "fleetctl/changes/checkout.h"
#include "fleetctl/program.h"

#define GIT_LIMIT_MS  5000u
#define SHA256_DIGITS 64u
#define WALK_FDS      4

static char *read_head(const struct checkout *checkout)
{
    /* Without a protocol, a partial clone fetches nothing. */
    static const char *const environment[] = {"GIT_ALLOW_PROTOCOL=", NULL};
    const char *const argv[] = {"git", "--git-dir", checkout->git, "rev-parse", "--verify", "HEAD", NULL};
    _cleanup_(strbuf_done) struct strbuf output = {0}, errors = {0};

    if (program_run(argv, environment, GIT_LIMIT_MS, &output, &errors) != 0 || output.size == 0)
        return NULL;
    return xstrndup(output.text, strcspn(output.text, "\n"));
}

/* ---- a repository with the checkout's index and objects, but with a configuration of ours ---- */

static bool link_entry(int directory_fd, const char *from, const char *name)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", from, name);

    return symlinkat(path, directory_fd, name) == 0;
}

static bool write_entry(int directory_fd, const char *name, const char *text)
{
    _cleanup_(closep) int fd = openat(directory_fd, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

    return fd >= 0 && file_write_all(fd, text, strlen(text)) == 0;
}

/* Modes and line endings are left out of the comparison: on some file systems, only the checkout's own
 * configuration makes them equal. */
static bool fill_stand_in(const char *directory, const struct checkout *checkout, const char *id)
{
    _cleanup_(closep) int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    _cleanup_(freep) char *config = xasprintf(
        "[core]\nrepositoryFormatVersion = 1\nfileMode = false\nautocrlf = input\nfsmonitor = false\n"
        "[extensions]\nobjectFormat = %s\n",
        strlen(id) == SHA256_DIGITS ? "sha256" : "sha1");

    if (fd < 0 || mkdirat(fd, "refs", 0700) < 0)
        return false;
    if (!write_entry(fd, "HEAD", id) || !write_entry(fd, "config", config))
        return false;
    return link_entry(fd, checkout->git, "index") && link_entry(fd, checkout->common, "objects") &&
           link_entry(fd, checkout->common, "info");
}

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *walk)
{
    return remove(path);
}

/* Whether "git status" lists anything in these directories. The user's own configuration counts, because it
 * may ignore files. */
static enum tristate lists_changes(const char *stand_in, const char *top, const char *untracked,
                                   const struct strlist *directories)
{
    _cleanup_(freep) char *home = xasprintf("HOME=%s", getenv("HOME") ?: ""),
                          *configs = xasprintf("XDG_CONFIG_HOME=%s", getenv("XDG_CONFIG_HOME") ?: ""),
                          *path = xasprintf("PATH=%s", getenv("PATH") ?: "");
    const char *const environment[] = {
        "GIT_OPTIONAL_LOCKS=0", "GIT_LITERAL_PATHSPECS=1", home, configs, path, NULL};
    /* In a submodule, git would read that one's configuration. */
    const char *const words[] = {"git",
                                 "-C",
                                 top,
                                 "--git-dir",
                                 stand_in,
                                 "--work-tree",
                                 top,
                                 "status",
                                 "--porcelain",
                                 "--no-renames",
                                 "--ignore-submodules=dirty",
                                 untracked,
                                 "--"};
    _cleanup_(strbuf_done) struct strbuf output = {0}, errors = {0};
    const char **argv = xcalloc(ARRAY_SIZE(words) + directories->count + 1, sizeof *argv);
    int status;

    memcpy(argv, words, sizeof words);
    for (size_t i = 0; i < directories->count; i++)
        argv[ARRAY_SIZE(words) + i] = directories->items[i];
    status = program_run(argv, environment, GIT_LIMIT_MS, &output, &errors);
    free(argv);
    if (status != 0)
        return TRISTATE_UNSET;
    return output.size > 0 ? TRISTATE_YES : TRISTATE_NO;
}

static enum tristate find_changes(const struct checkout *checkout, const char *id,
                                  const struct strlist *directories)
{
    char stand_in[] = "/tmp/fleetctl.XXXXXX";
    enum tristate dirty = TRISTATE_UNSET;

    if (mkdtemp(stand_in) == NULL)
        return TRISTATE_UNSET;
    if (fill_stand_in(stand_in, checkout, id))
        dirty = lists_changes(stand_in, checkout->top, "--untracked-files=no", &(struct strlist){0});
    if (dirty == TRISTATE_NO)
        dirty = lists_changes(stand_in, checkout->top, "--untracked-files=normal", directories);
    nftw(stand_in, remove_entry, WALK_FDS, FTW_DEPTH | FTW_PHYS);
    return dirty;
}

/* ---- the checkout ---- */

/* Adds real paths. An argument that is no path, such as an instance of a template, is left out. */
static void add_directory(struct strlist *directories, const char *path)
{
    _cleanup_(freep) char *real = realpath(path, NULL);
    struct stat status;

    if (real == NULL || stat(real, &status) < 0)
        return;
    if (!S_ISDIR(status.st_mode))
        *strrchr(real, '/') = '\0';
    if (!strlist_has(directories, real))
        strlist_add(directories, real);
}

static bool is_in(const struct checkout *checkout, const char *directory)
{
    _cleanup_(checkout_done) struct checkout other = {0};

    return checkout_find(directory, &other) && streq(other.top, checkout->top);
}

struct commit commit_read(const struct strlist *paths)
{
    _cleanup_(strlist_done) struct strlist directories = {0};
    _cleanup_(checkout_done) struct checkout checkout = {0};
    struct commit commit = {0};

    for (size_t i = 0; i < paths->count; i++)
        add_directory(&directories, paths->items[i]);
    if (directories.count == 0 || !checkout_find(directories.items[0], &checkout))
        return commit;
    for (size_t i = 1; i < directories.count; i++)
        if (!is_in(&checkout, directories.items[i]))
            return commit;
    commit.id = read_head(&checkout);
    if (commit.id != NULL)
        commit.dirty = find_changes(&checkout, commit.id, &directories);
    return commit;
}

void commit_done(struct commit *commit)
{
    free(commit->id);
}
