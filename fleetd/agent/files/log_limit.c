/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/files/log_limit.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/str.h"
#include "fleetd/agent/files/unit_files.h"

#define PREFIX  "log-rate-limit-burst:"
#define OFF     "0" /* systemd never writes this value, so such a link is fleet's. */
#define KEPT_S  600
#define SWEEP_S 60

bool log_limit_is_off(const struct unit_file *file)
{
    const char *interval = "";

    for (size_t i = 0; i < file->count; i++) {
        if (streq(file->options[i].name, "LogRateLimitBurst"))
            return false;
        if (streq(file->options[i].name, "LogRateLimitIntervalSec"))
            interval = file->options[i].value;
    }
    return streq(interval, "1us") || streq(interval, "0"); /* fleetctl 2.6 writes 0. */
}

static char *link_of(const char *directory, const char *unit)
{
    return xasprintf("%s/../units/" PREFIX "%s", directory, unit);
}

void log_limit_set(const char *directory, const char *unit, bool off)
{
    _cleanup_(freep) char *link = link_of(directory, unit);

    if (off)
        (void)!symlink(OFF, link);
    else if (agent_files_leads_to(AT_FDCWD, link, OFF))
        unlink(link);
}

/* Removes the links of units that have left a while ago. */
static void sweep(const char *directory, time_t now)
{
    _cleanup_(freep) char *path = xasprintf("%s/../units", directory);
    _cleanup_(closedirp) DIR *dir = opendir(path);

    DIRECTORY_FOREACH (entry, dir) {
        _cleanup_(freep) char *unit = NULL;
        struct stat st;

        if (!str_has_prefix(entry->d_name, PREFIX) ||
            fstatat(dirfd(dir), entry->d_name, &st, AT_SYMLINK_NOFOLLOW) < 0 || now - st.st_mtime < KEPT_S)
            continue;
        unit = xasprintf("%s/%s", directory, entry->d_name + strlen(PREFIX));
        if (lstat(unit, &st) < 0 && agent_files_leads_to(dirfd(dir), entry->d_name, OFF))
            unlinkat(dirfd(dir), entry->d_name, 0);
    }
}

void log_limit_release(const char *directory, const char *unit)
{
    static time_t swept;
    _cleanup_(freep) char *link = link_of(directory, unit);
    const time_t now = time(NULL);

    if (!agent_files_leads_to(AT_FDCWD, link, OFF))
        return;
    utimensat(AT_FDCWD, link, NULL, AT_SYMLINK_NOFOLLOW);
    if (now >= swept && now - swept < SWEEP_S)
        return;
    swept = now;
    sweep(directory, now);
}
