/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/jobs/timer_stamp.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "fleetd/agent/files/unit_files.h"

#define STAMPS "/var/lib/systemd/timers"

/* The caller owns the path; NULL: there is none. */
static char *stamps_directory(bool user)
{
    const char *data = getenv("XDG_DATA_HOME"), *home = getenv("HOME");

    if (!user)
        return xstrdup(STAMPS);
    if (data != NULL && data[0] != '\0')
        return xasprintf("%s/systemd/timers", data);
    return home != NULL ? xasprintf("%s/.local/share/systemd/timers", home) : NULL;
}

uint64_t timer_stamp_read(bool user, const char *timer, uint64_t token)
{
    _cleanup_(freep) char *directory = stamps_directory(user), *path = NULL;
    _cleanup_(closep) int fd = -1;
    char text[32] = "";
    struct stat st;

    if (directory == NULL)
        return 0;
    path = xasprintf("%s/stamp-%s", directory, timer);
    fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0 || fstat(fd, &st) < 0 || !S_ISREG(st.st_mode) || read(fd, text, sizeof text - 1) < 0 ||
        (text[0] != '\0' && strtoull(text, NULL, 10) != token) || st.st_mtim.tv_sec < 0)
        return 0;
    return (uint64_t)st.st_mtim.tv_sec * 1000 + (uint64_t)st.st_mtim.tv_nsec / 1000000;
}

static int write_stamp(const char *path, uint64_t token, uint64_t ms)
{
    const struct timespec time = {.tv_sec = (time_t)(ms / 1000), .tv_nsec = (long)(ms % 1000 * 1000000)};
    const struct timespec times[2] = {time, time};
    _cleanup_(closep) int fd =
        open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK, 0644);
    char text[32];
    int r;

    if (fd < 0)
        return -errno;
    snprintf(text, sizeof text, "%" PRIu64 "\n", token);
    r = file_write_all(fd, text, strlen(text));
    if (r >= 0 && futimens(fd, times) < 0)
        r = -errno;
    return r;
}

int timer_stamp_write(bool user, const char *timer, uint64_t token, uint64_t wall_ms, struct err *err)
{
    _cleanup_(freep) char *directory = stamps_directory(user), *path = NULL;
    int r;

    if (directory == NULL)
        return 0;
    path = xasprintf("%s/stamp-%s", directory, timer);
    r = agent_files_make_directories(directory);
    if (r >= 0)
        r = write_stamp(path, token, wall_ms);
    if (r < 0)
        return err_set(err, r, "cannot write %s, so a run may be missed or repeated: %s%s", path,
                       strerror(-r),
                       r == -EROFS ? " (fleetd can write there after 'systemctl restart fleetd')" : "");
    return 0;
}
