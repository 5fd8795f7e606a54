/* SPDX-License-Identifier: Apache-2.0 */
/* A wall clock of its own for a host of the lab. /etc/ld.so.preload makes every program of the host load
 * this, also systemd. The offset to the machine's clock is in a small file. The test changes it while the
 * host runs (clock.py), and programs notice this as they notice a clock that is set.
 *
 * A timerfd with TFD_TIMER_CANCEL_ON_SET becomes an inotify descriptor for that file. Then the program's
 * timers for times of the wall clock are set anew, which the kernel does by itself with a real clock. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/inotify.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define CLOCK_FILE "/etc/lab-clock" /* The offset in milliseconds, an int64_t. */
#define FDS_MAX    4096
#define MS_NS      INT64_C(1000000)
#define S_NS       INT64_C(1000000000)

static const int64_t none;
static const int64_t *offset_ms =
    &none; /* Programs in a root directory of their own have the machine's clock. */

/* What is known of each descriptor. */
static struct {
    bool is_realtime; /* A timerfd of the wall clock. */
    bool is_watch;    /* An inotify descriptor instead of a timerfd. */
    int64_t due_ns;   /* For when the timer is set, by the host's clock; 0: it is not. */
    int64_t interval_ns;
} fds[FDS_MAX];

__attribute__((constructor)) static void clock_open(void)
{
    int fd = open(CLOCK_FILE, O_RDONLY | O_CLOEXEC);
    void *map = fd < 0 ? MAP_FAILED : mmap(NULL, sizeof(int64_t), PROT_READ, MAP_SHARED, fd, 0);

    if (fd >= 0)
        close(fd);
    if (map != MAP_FAILED)
        offset_ms = map;
}

static void *next_symbol(const char *name)
{
    return dlsym(RTLD_NEXT, name);
}

static int64_t offset_ns(void)
{
    return __atomic_load_n(offset_ms, __ATOMIC_RELAXED) * MS_NS;
}

static bool is_wall_clock(clockid_t clock)
{
    return clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE || clock == CLOCK_REALTIME_ALARM;
}

static int64_t to_ns(const struct timespec *time)
{
    return time->tv_sec > INT64_MAX / S_NS - 1 ? INT64_MAX : time->tv_sec * S_NS + time->tv_nsec;
}

static struct timespec from_ns(int64_t ns)
{
    return (struct timespec){.tv_sec = ns / S_NS, .tv_nsec = ns % S_NS};
}

int clock_gettime(clockid_t clock, struct timespec *time)
{
    static int (*real)(clockid_t, struct timespec *);
    int r;

    if (real == NULL)
        real = next_symbol("clock_gettime");
    r = real(clock, time);
    if (r == 0 && is_wall_clock(clock))
        *time = from_ns(to_ns(time) + offset_ns());
    return r;
}

int gettimeofday(struct timeval *restrict ret, void *restrict zone)
{
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    *ret = (struct timeval){.tv_sec = now.tv_sec, .tv_usec = now.tv_nsec / 1000};
    return 0;
}

time_t time(time_t *ret)
{
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    if (ret != NULL)
        *ret = now.tv_sec;
    return now.tv_sec;
}

/* ---- timers ---- */

int timerfd_create(int clock, int flags)
{
    int (*real)(int, int) = next_symbol("timerfd_create");
    int fd = real(clock, flags);

    if (fd >= 0 && fd < FDS_MAX) {
        memset(&fds[fd], 0, sizeof fds[fd]);
        fds[fd].is_realtime = is_wall_clock(clock);
    }
    return fd;
}

static int set_timer(int fd, int flags, const struct itimerspec *value, struct itimerspec *old)
{
    int (*real)(int, int, const struct itimerspec *, struct itimerspec *) = next_symbol("timerfd_settime");

    return real(fd, flags, value, old);
}

/* Sets the kernel's timer for the moment at which the host's clock shows 'due_ns'. */
static int arm(int fd)
{
    const int64_t due_ns = fds[fd].due_ns - offset_ns();
    const struct itimerspec value = {
        .it_value = from_ns(due_ns > 0 ? due_ns : 1), /* 0 would switch the timer off. */
        .it_interval = from_ns(fds[fd].interval_ns),
    };

    return set_timer(fd, TFD_TIMER_ABSTIME, &value, NULL);
}

static void arm_all(void)
{
    for (int fd = 0; fd < FDS_MAX; fd++)
        if (fds[fd].is_realtime && !fds[fd].is_watch && fds[fd].due_ns != 0 && arm(fd) < 0)
            fds[fd].due_ns = 0; /* It was closed. */
}

/* Replaces the timerfd by a descriptor that becomes readable when the host's clock is set. */
static int watch_clock(int fd)
{
    int watch = inotify_init1(IN_CLOEXEC | IN_NONBLOCK);

    if (watch < 0 || inotify_add_watch(watch, CLOCK_FILE, IN_MODIFY) < 0 || dup3(watch, fd, O_CLOEXEC) < 0)
        return -1;
    close(watch);
    fds[fd].is_watch = true;
    arm_all();
    return 0;
}

int timerfd_settime(int fd, int flags, const struct itimerspec *value, struct itimerspec *old)
{
    const bool absolute = fd >= 0 && fd < FDS_MAX && fds[fd].is_realtime && (flags & TFD_TIMER_ABSTIME);

    if (absolute && (flags & TFD_TIMER_CANCEL_ON_SET))
        return watch_clock(fd);
    if (fd >= 0 && fd < FDS_MAX)
        fds[fd].due_ns = 0;
    if (!absolute || to_ns(&value->it_value) == 0)
        return set_timer(fd, flags, value, old);
    fds[fd].due_ns = to_ns(&value->it_value);
    fds[fd].interval_ns = to_ns(&value->it_interval);
    return arm(fd);
}

static bool is_inotify(int fd)
{
    char link[64], path[64];
    ssize_t n;

    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    n = readlink(link, path, sizeof path - 1);
    return n > 0 && strncmp(path, "anon_inode:inotify", (size_t)n) == 0;
}

/* A timerfd says ECANCELED once for each time that the clock was set. */
ssize_t read(int fd, void *to, size_t size)
{
    static ssize_t (*real)(int, void *, size_t);
    char events[4096];

    if (real == NULL)
        real = next_symbol("read");
    if (fd < 0 || fd >= FDS_MAX || !fds[fd].is_watch || size != sizeof(uint64_t) || !is_inotify(fd))
        return real(fd, to, size);
    if (real(fd, events, sizeof events) < 0)
        return -1;
    arm_all();
    errno = ECANCELED;
    return -1;
}
