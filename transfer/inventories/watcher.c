/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/inventories/watcher.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/param.h>
#include <time.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "transfer/inventories/inventory.h"
#include "transfer/programs.h"
#include "units/local_state/watch.h"

#define SECOND_NS 1000000000
#define LOOK_MS   5000u /* A start waits no longer for the listing of a large tree. */

static void unseal(const struct inventories *all)
{
    for (size_t i = 0; i < all->ids.count; i++) {
        _cleanup_(inventory_done) struct inventory inventory =
            inventory_open(all, strtoull(all->ids.items[i], NULL, 10), NULL);
        struct uptime *uptime = &inventory.header.uptime;

        inventory.now.until_ms = now_ms() + LOOK_MS / all->ids.count;
        if (inventory.file < 0 || inventory_judge(&inventory, NULL) != 0)
            continue;
        inventory.header.is_sealed = false;
        uptime->from_ns = MIN(uptime->from_ns, inventory_touch(all->directory));
        (void)inventory_save(&inventory, NULL);
    }
}

static int take_all(const struct inventories *all, struct err *err)
{
    int r = 0;

    for (size_t i = 0; i < all->ids.count; i++) {
        _cleanup_(inventory_done) struct inventory inventory =
            inventory_open(all, strtoull(all->ids.items[i], NULL, 10), NULL);

        if (inventory.data >= 0 && inventory_judge(&inventory, err) == 0)
            r = inventory_take(&inventory, err) ?: r;
    }
    return r;
}

/* Returns the heartbeat's descriptor, or -ENOENT if the data has no mirror. */
static int begin(const char *key, struct err *err)
{
    _cleanup_(inventories_done) struct inventories all = inventories_lock(key, false);
    _cleanup_(closep) int heartbeat = -1;

    if (all.directory < 0)
        return err_set(err, -errno, "cannot open " STATE_INVENTORIES "%s: %m", key);
    unseal(&all);
    heartbeat = openat(all.directory, INVENTORY_HEARTBEAT, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (heartbeat < 0 || flock(heartbeat, LOCK_EX) < 0 || futimens(heartbeat, NULL) < 0 ||
        fsync(heartbeat) < 0)
        return err_set(err, -EIO, "cannot write to " STATE_INVENTORIES "%s: %s", key, strerror(errno));
    return TAKE_FD(heartbeat);
}

/* The installed version seals the inventories. After a downgrade, the units run on without a watcher, and
 * that version refuses the option. */
static int end(const char *program, const char *key, int64_t last_ns, struct err *err)
{
    _cleanup_(inventories_done) struct inventories all = inventories_lock(key, false);
    _cleanup_(freep) char *time = xasprintf("%" PRId64, last_ns);

    if (all.directory < 0)
        return 0;
    (void)unlinkat(all.directory, INVENTORY_HEARTBEAT, 0);
    dup2(all.directory, STDIN_FILENO);
    execl(program, program, WATCHER_END_OPTION, time, NULL);
    return err_set(err, -EIO, "cannot run %s: %s", program, strerror(errno));
}

/* All watchers of a host wake at the same instant, which costs a fraction of as many single wake-ups. */
static void await_beat(const sigset_t *signals, siginfo_t *ret_signal)
{
    struct timespec now;

    clock_gettime(CLOCK_MONOTONIC, &now);
    (void)sigtimedwait(signals, ret_signal, &(struct timespec){.tv_nsec = SECOND_NS - MAX(now.tv_nsec, 1)});
}

int watcher_run(const char *program, const char *key, struct err *err)
{
    _cleanup_(closep) int heartbeat = begin(key, err);
    siginfo_t stop = {0};
    sigset_t signals;
    int64_t last_ns;

    if (heartbeat < 0) /* A failover ends the mirror while the units start. */
        return heartbeat == -ENOENT ? 0 : heartbeat;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigprocmask(SIG_BLOCK, &signals, NULL);
    if (daemon(0, 1) < 0)
        return err_set(err, -EIO, "cannot start a process: %s", strerror(errno));
    /* Only systemd's signal means that the units have stopped. */
    for (last_ns = inventory_touch(heartbeat); stop.si_pid != 1;) {
        const int64_t before_ns = last_ns;

        await_beat(&signals, &stop);
        last_ns = inventory_touch(heartbeat);
        if (last_ns < before_ns) { /* The clock was set back, so the units' writes would seem to be later. */
            _cleanup_(inventories_done) struct inventories all = inventories_lock(key, false);

            (void)take_all(&all, NULL);
        }
    }
    return end(program, key, last_ns, err);
}

int watcher_end(const char *heartbeat, struct err *err)
{
    _cleanup_(inventories_done) struct inventories all = inventories_of(STDIN_FILENO);

    all.watch = WATCH_ENDING;
    all.heartbeat_ns = strtoll(heartbeat, NULL, 10);
    return take_all(&all, err);
}

/* The units of an older fleetd want no watcher, so its stop would not be theirs. */
void watcher_start(const char *key)
{
    _cleanup_(freep) char *service = xasprintf(STATE_WATCH "%s.service", key), *units = NULL;

    if (program_run(ARGUMENTS("systemctl", "show", "--value", "-pWantedBy", service), &units, NULL) == 0 &&
        units[0] != '\0')
        (void)program_run(ARGUMENTS("systemctl", "start", "--job-mode=fail", service), NULL, NULL);
}

void watcher_kill(const char *key)
{
    _cleanup_(freep) char *service = xasprintf(STATE_WATCH "%s.service", key);

    (void)program_run(ARGUMENTS("systemctl", "kill", "--signal=HUP", service), NULL, NULL);
}
