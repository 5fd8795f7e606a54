/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/jobs/run_files.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/log.h"
#include "base/str.h"

#define NEW_SUFFIX    ".new" /* Also in job_done.c. */
#define NEW_MAX_AGE_S 3600   /* fleet-job-done may be writing a younger one at this moment. */

static bool read_at(int directory, const char *invocation, struct agent_run *ret)
{
    char text[RUN_NOTE_SIZE];

    return file_read_head_at(directory, invocation, FILE_NO_LINK | FILE_REGULAR, text, sizeof text) > 0 &&
           run_note_parse(text, ret) && streq(ret->invocation, invocation);
}

static void remove_leftover(int directory, const char *name)
{
    struct stat st;

    if (fstatat(directory, name, &st, AT_SYMLINK_NOFOLLOW) == 0 && time(NULL) - st.st_mtime > NEW_MAX_AGE_S)
        unlinkat(directory, name, 0);
}

int run_files_open(const char *directory, void (*each)(const struct agent_run *run, void *data), void *data,
                   struct err *err)
{
    _cleanup_(closedirp) DIR *dir = opendir(directory);
    struct agent_run run;

    if (dir == NULL && errno == ENOENT)
        return 0;
    if (dir == NULL)
        return err_set(err, -errno, "cannot open %s: %s", directory, strerror(errno));
    DIRECTORY_FOREACH (entry, dir) {
        if (str_has_suffix(entry->d_name, NEW_SUFFIX)) {
            remove_leftover(dirfd(dir), entry->d_name);
        } else if (!run_note_is_hex(entry->d_name, RUN_INVOCATION_SIZE - 1)) {
            continue;
        } else if (read_at(dirfd(dir), entry->d_name, &run)) {
            each(&run, data);
        } else {
            log_warn("%s/%s is damaged, and is removed: a job may run once more", directory, entry->d_name);
            unlinkat(dirfd(dir), entry->d_name, 0);
        }
    }
    return 0;
}

bool run_files_read(const char *directory, const char *invocation, struct agent_run *ret)
{
    _cleanup_(closep) int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    return fd >= 0 && read_at(fd, invocation, ret);
}

int run_files_write(const char *directory, const struct agent_run *run, struct err *err)
{
    const bool made = mkdir(directory, 0700) == 0 || errno == EEXIST;
    _cleanup_(closep) int fd = made ? open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    char text[RUN_NOTE_SIZE];
    int r = fd < 0 ? -errno : file_replace(fd, run->invocation, text, run_note_format(run, text), 0600);

    return r < 0 ? err_set(err, r, "cannot write to %s: %s", directory, strerror(-r)) : 0;
}

void run_files_remove(const char *directory, const char *invocation)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", directory, invocation);

    if (unlink(path) < 0 && errno != ENOENT)
        log_warn("cannot remove %s: %s", path, strerror(errno));
}

void run_files_remove_links(const char *directory)
{
    _cleanup_(closedirp) DIR *dir = opendir(directory);

    DIRECTORY_FOREACH (entry, dir)
        if (str_has_prefix(entry->d_name, RUN_LINK_PREFIX) &&
            faccessat(dirfd(dir), entry->d_name, F_OK, 0) < 0)
            unlinkat(dirfd(dir), entry->d_name, 0);
}

int run_files_sync(const char *directory, const char *invocation, struct err *err)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", directory, invocation);
    _cleanup_(closep) int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW),
                          parent = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    if (fd < 0 && errno == ENOENT)
        return 0; /* It was removed meanwhile. */
    if (fd < 0 || parent < 0 || fsync(fd) < 0 || fsync(parent) < 0)
        return err_set(err, -errno, "cannot sync %s: %s", path, strerror(errno));
    return 0;
}
