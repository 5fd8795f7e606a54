/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/rounds/freeze.h"

#include <fcntl.h>
#include <inttypes.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/times.h"
#include "fleetd/agent/cgroup_root.h"
#include "transfer/programs.h"
#include "transfer/site.h"
#include "transfer/trees/scan.h"
#include "units/prepare/rules.h"

#define GUARD_MARGIN_MS 1000u
#define GUARD_PREFIX    "fleetd-thaw-%d-" /* With the pid of the process that freezes. */
#define POLL_US         500

/* It needs no help from systemd, which blocks if it starts a process in a frozen group. */
#define THAW "set -f; for group in $FROZEN; do echo 0 >$group/cgroup.freeze; done 2>/dev/null; true"

/* ---- the control groups ---- */

/* Descends only into slices: the groups below a service are frozen with it. */
static void find_groups(const char *slice, const struct strlist *units, struct strlist *groups)
{
    _cleanup_(closedirp) DIR *directory = opendir(slice);

    DIRECTORY_FOREACH (entry, directory) {
        const char *unit = entry->d_name + (entry->d_name[0] == '_'); /* Escaped, as in _cpu.service. */
        _cleanup_(freep) char *group =
            entry->d_type == DT_DIR ? xasprintf("%s/%s", slice, entry->d_name) : NULL;

        if (group != NULL && strlist_has(units, unit))
            strlist_add(groups, group);
        else if (group != NULL && str_has_suffix(unit, ".slice"))
            find_groups(group, units, groups);
    }
}

static bool is_ordered_frozen(int file)
{
    char value = '0';

    return pread(file, &value, 1, 0) == 1 && value == '1';
}

/* A group that is gone has no process. */
static bool has_stopped(const char *group)
{
    _cleanup_(freep) char *path = xasprintf("%s/cgroup.events", group);
    char text[128];

    return file_read_head(path, text, sizeof text) < 0 || strstr(text, "frozen 1") != NULL ||
           strstr(text, "populated 0") != NULL;
}

int freeze_lock_name(int locks, const char *name)
{
    return fcntl(locks, F_OFD_SETLKW,
                 &(struct flock){.l_type = F_WRLCK, .l_start = (off_t)(scan_hash(name) >> 2), .l_len = 1});
}

/* Each group has a byte of one file. Any user could lock the group's own files. A group that an administrator
 * has frozen is left out, so that it stays frozen. */
static int lock_groups(struct freeze *freeze, const struct strlist *units, struct err *err)
{
    _cleanup_(strlist_done) struct strlist names = {0}, found = {0};
    struct statfs root;

    if (statfs(cgroup_root(), &root) < 0 || root.f_type != CGROUP2_SUPER_MAGIC)
        return err_set(err, -ENOTSUP, "it cannot pause a unit without cgroup v2: boot with that hierarchy");
    for (size_t i = 0; i < units->count; i++) {
        strlist_add(&names, units->items[i]);
        strlist_take(&names, prepare_helper_name(HELPER_SURGE, units->items[i]));
    }
    find_groups(cgroup_root(), &names, &found);
    strlist_sort(&found); /* All processes take the locks in one order. */
    freeze->files = xcalloc(found.count + 1, sizeof *freeze->files);
    (void)mkdir(MOVES_DIRECTORY, 0700);
    freeze->locks = open(MOVES_DIRECTORY "/freeze", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    for (size_t i = 0; i < found.count; i++) {
        _cleanup_(freep) char *path = xasprintf("%s/cgroup.freeze", found.items[i]);
        _cleanup_(closep) int file = open(path, O_RDWR | O_CLOEXEC);

        if ((file < 0 || freeze_lock_name(freeze->locks, found.items[i]) < 0) &&
            access(found.items[i], F_OK) == 0)
            return err_set(err, -EIO, "cannot pause its units: %s: %s", path, strerror(errno));
        if (file < 0 || is_ordered_frozen(file))
            continue;
        freeze->files[freeze->groups.count] = TAKE_FD(file);
        strlist_add(&freeze->groups, found.items[i]);
    }
    return 0;
}

/* ---- the guard ---- */

static int start_guard(struct freeze *freeze, uint64_t ms, struct err *err)
{
    _cleanup_(strbuf_done) struct strbuf groups = {0};
    _cleanup_(freep) char *limit = xasprintf("RuntimeMaxSec=%" PRIu64 "ms", ms + GUARD_MARGIN_MS / 2),
                          *script = xasprintf("sleep %" PRIu64 ".%03" PRIu64 "; " THAW, ms / 1000, ms % 1000);

    strbuf_add(&groups, "--setenv=FROZEN=");
    for (size_t i = 0; i < freeze->groups.count; i++)
        strbuf_addf(&groups, " %s", freeze->groups.items[i]);
    freeze->guard = xasprintf(GUARD_PREFIX "%" PRIu64 ".service", getpid(), now_ms());
    return program_run(ARGUMENTS("systemd-run", "--quiet", "--collect", "--service-type=exec", "--unit",
                                 freeze->guard, "--description=Thaw units after a copy of their data",
                                 groups.text, "-p", limit, "-pTimeoutStopSec=500ms", "-pLogLevelMax=notice",
                                 "-pDefaultDependencies=no", ("-pExecStopPost=/bin/sh -c '" THAW "'"),
                                 "/bin/sh", "-c", script),
                       NULL, err);
}

/* ---- the pause ---- */

int freeze_begin(struct freeze *freeze, const struct strlist *units, uint64_t limit_ms, struct err *err)
{
    int r = lock_groups(freeze, units, err);
    const uint64_t guarded_ms = now_ms();

    if (r >= 0 && freeze->groups.count > 0)
        r = start_guard(freeze, limit_ms + GUARD_MARGIN_MS, err);
    if (r < 0)
        return r;
    freeze->begin_ms = now_ms();
    if (freeze->begin_ms >= guarded_ms + limit_ms + GUARD_MARGIN_MS) /* The guard may have ended. */
        return err_set(err, -ETIME, "cannot pause its units: systemd is too slow");
    for (size_t i = 0; i < freeze->groups.count; i++)
        if (pwrite(freeze->files[i], "1", 1, 0) < 0 && errno != ENODEV)
            return err_set(err, -EIO, "cannot pause its units: %s", strerror(errno));
    for (size_t i = 0; i < freeze->groups.count; i++)
        while (!has_stopped(freeze->groups.items[i])) {
            if (now_ms() >= freeze->begin_ms + limit_ms)
                return err_set(err, -ETIME, "cannot pause %s: a process waits for a disk or the network",
                               strrchr(freeze->groups.items[i], '/') + 1);
            usleep(POLL_US);
        }
    return 0;
}

bool freeze_holds(const struct freeze *freeze)
{
    for (size_t i = 0; i < freeze->groups.count; i++)
        if (!is_ordered_frozen(freeze->files[i]))
            return false;
    return true;
}

uint64_t freeze_end(struct freeze *freeze)
{
    uint64_t ms;

    for (size_t i = 0; i < freeze->groups.count; i++)
        (void)!pwrite(freeze->files[i], "0", 1, 0);
    ms = freeze->groups.count > 0 && freeze->begin_ms != 0 ? now_ms() - freeze->begin_ms : 0;
    if (freeze->guard != NULL) /* It must be gone before the next process gets the locks. */
        (void)program_run(ARGUMENTS("systemctl", "stop", freeze->guard), NULL, NULL);
    for (size_t i = 0; i < freeze->groups.count; i++)
        close(freeze->files[i]);
    if (freeze->files != NULL)
        closep(&freeze->locks);
    free(freeze->files);
    free(freeze->guard);
    strlist_done(&freeze->groups);
    *freeze = (struct freeze){0};
    return ms;
}

void freeze_end_of(pid_t pid)
{
    _cleanup_(freep) char *guards = xasprintf(GUARD_PREFIX "*.service", pid);

    (void)program_run(ARGUMENTS("systemctl", "stop", guards), NULL, NULL);
}
