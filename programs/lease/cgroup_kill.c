/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "programs/lease/cgroup_kill.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/log.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/agent/cgroup_root.h"
#include "fleetd/agent/files/dropin.h"

#define GRACE_MS    500u /* Lets systemd kill first; less than the leader's margin. */
#define INTERVAL_MS 200u
#define STACK_SIZE  ((size_t)256 * 1024) /* The keeper locks all of it in memory. */

static bool is_populated(const char *group)
{
    _cleanup_(freep) char *path = xasprintf("%s/cgroup.events", group);
    char text[128];

    return file_read_head(path, text, sizeof text) > 0 && strstr(text, "populated 1") != NULL;
}

static void kill_group(const char *group, const char *unit)
{
    _cleanup_(freep) char *path = xasprintf("%s/cgroup.kill", group);
    _cleanup_(closep) int fd = open(path, O_WRONLY | O_CLOEXEC);

    if (fd >= 0 && write(fd, "1", 1) == 1)
        log_warn("systemd has not stopped %s in time: its control group is killed", unit);
    else
        log_error("cannot kill the control group of %s: %s", unit, strerror(errno));
}

static bool is_overdue(const char *unit, uint64_t expired_ms)
{
    const uint64_t stop_ms = agent_dropin_read(AGENT_DROPIN_DIRECTORY, unit).stop_ms;

    return stop_ms > 0 && expired_ms >= stop_ms + GRACE_MS;
}

/* Descends only into slices: the groups below a service may belong to another systemd. */
static void check_slice(const char *slice, uint64_t expired_ms)
{
    _cleanup_(closedirp) DIR *directory = opendir(slice);
    const struct dirent *entry;

    while (directory != NULL && (entry = readdir(directory)) != NULL) {
        const char *unit = entry->d_name + (entry->d_name[0] == '_'); /* Escaped, as in _cpu.service. */
        _cleanup_(freep) char *group = NULL;

        if (entry->d_type != DT_DIR || entry->d_name[0] == '.')
            continue;
        group = xasprintf("%s/%s", slice, entry->d_name);
        if (is_overdue(unit, expired_ms) && is_populated(group))
            kill_group(group, unit);
        else if (str_has_suffix(unit, ".slice"))
            check_slice(group, expired_ms);
    }
}

/* Reads the lease itself: the main thread blocks in sd_notify() if systemd's queue is full. */
static void *run(void *term)
{
    check_slice(cgroup_root(), 0); /* Kills nothing, but grows the heap. */
    for (;;) {
        const uint64_t now = now_ms(), end_ms = lease_term_end_ms(term, now);

        if (now < end_ms) {
            sleep_until(end_ms);
        } else {
            check_slice(cgroup_root(), now - end_ms);
            usleep(INTERVAL_MS * 1000);
        }
    }
    return NULL;
}

int cgroup_killer_start(struct lease_term *term)
{
    pthread_attr_t attributes;
    pthread_t thread;
    int r;

    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, STACK_SIZE);
    r = pthread_create(&thread, &attributes, run, term);
    pthread_attr_destroy(&attributes);
    return -r;
}
