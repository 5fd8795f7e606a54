/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "programs/stream/enter.h"

#include <elf.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <limits.h>
#include <linux/capability.h>
#include <linux/seccomp.h>
#include <linux/securebits.h>
#include <sched.h>
#include <signal.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"

#define PROC_FILE_MAX  ((size_t)1024 * 1024)
#define CGROUP_ROOT    "/sys/fs/cgroup/"
#define SEIZE_TRIES    300
#define SEIZE_PAUSE_US 10000

/* The text behind "NAME:" in a file such as /proc/PID/status; "": there is no such line. */
static const char *field(const char *status, const char *name)
{
    _cleanup_(freep) char *key = xasprintf("\n%s:", name);
    const char *line = strstr(status, key);

    return line != NULL ? line + strlen(key) : "";
}

static uint64_t number(const char *status, const char *name, int base)
{
    return strtoull(field(status, name), NULL, base);
}

/* Sets *ret to -1 if this process is in that namespace already, or the kernel has none of the kind. */
static int open_namespace(const struct exec_unit *unit, const char *path, int *ret)
{
    _cleanup_(freep) char *own_path = xasprintf("/proc/self/%s", path);
    struct stat own, other;

    *ret = -1;
    if (stat(own_path, &own) < 0 || (fstatat(unit->proc, path, &other, 0) == 0 && own.st_ino == other.st_ino))
        return 0;
    *ret = openat(unit->proc, path, O_RDONLY | O_CLOEXEC);
    return *ret < 0 ? -errno : 0;
}

static int join_namespace(const struct exec_unit *unit, const char *path)
{
    _cleanup_(closep) int fd = -1;
    const int r = open_namespace(unit, path, &fd);

    return fd >= 0 && setns(fd, 0) < 0 ? -errno : r;
}

/* ---- in the parent ---- */

/* A thread has one tracer at a time, and that may be another exec. */
static int seize(pid_t pid)
{
    for (unsigned tries = 1; ptrace(PTRACE_SEIZE, pid, NULL, NULL) < 0; tries++) {
        if (errno != EPERM || tries == SEIZE_TRIES)
            return -errno;
        usleep(SEIZE_PAUSE_US);
    }
    return 0;
}

/* Only a tracer can read the filters, and only while the thread is stopped. That takes microseconds. */
static int read_filters(struct exec_unit *unit)
{
    struct sock_filter code[BPF_MAXINSNS];
    int status = 0, r = seize(unit->pid);
    long size;

    if (r < 0)
        return r;
    if (ptrace(PTRACE_INTERRUPT, unit->pid, NULL, NULL) < 0 || waitpid(unit->pid, &status, __WALL) < 0)
        return -errno;
    while ((size = ptrace(PTRACE_SECCOMP_GET_FILTER, unit->pid, unit->filter_count, code)) > 0) {
        GROW(unit->filters, unit->filter_capacity, unit->filter_count + 1);
        unit->filters[unit->filter_count++] =
            (struct sock_fprog){(unsigned short)size, xmemdup(code, (size_t)size * sizeof *code)};
    }
    r = errno == ENOENT ? 0 : -errno;
    /* If a signal has caused the stop, it must still be delivered. */
    ptrace(PTRACE_DETACH, unit->pid, NULL, (long)(status >> 16 == 0 ? WSTOPSIG(status) : 0));
    return r;
}

/* Whether the main process runs a setuid or setgid program of another user. Such a program can change its
 * real ids, and still has its caller's variables. */
static bool has_gained_ids(const struct exec_unit *unit)
{
    unsigned long pairs[64][2] = {0}, values[AT_EGID + 1] = {0};

    if (file_read_head_at(unit->proc, "auxv", 0, (char *)pairs, sizeof pairs) < 0)
        return true;
    for (size_t i = 0; i < ARRAY_SIZE(pairs); i++)
        if (pairs[i][0] < ARRAY_SIZE(values))
            values[pairs[i][0]] = pairs[i][1];
    return values[AT_UID] != 0 && (values[AT_UID] != values[AT_EUID] || values[AT_GID] != values[AT_EGID]);
}

int enter_prepare(struct exec_unit *unit, struct err *err)
{
    _cleanup_(freep) char *own = NULL;
    int r = file_read_at(unit->proc, "status", 0, PROC_FILE_MAX, &unit->status, NULL);

    if (r >= 0)
        r = file_read("/proc/self/status", PROC_FILE_MAX, &own, NULL);
    if (r >= 0)
        r = join_namespace(unit, "ns/pid");
    if (r < 0)
        return err_set(err, r, "cannot join its main process: %s", strerror(-r));
    if (unit->uid == EXEC_NO_ID && has_gained_ids(unit))
        return err_set(err, -EPERM,
                       "its main process runs a setuid program, so its user is unknown; set User=");
    prctl(PR_SET_DUMPABLE, 0); /* The service must not trace the child before its execve(). */
    /* The kernel shows no filters to a process that has one, as on a host that is itself a container. */
    if (number(own, "Seccomp", 10) != 0)
        unit->has_hidden_filters =
            number(unit->status, "Seccomp_filters", 10) > number(own, "Seccomp_filters", 10);
    else if (number(unit->status, "Seccomp", 10) != 0)
        r = read_filters(unit);
    if (r < 0)
        return err_set(err, r,
                       "cannot copy its system call filters: %s; is a debugger attached, or ptrace disabled?",
                       strerror(-r));
    return 0;
}

/* ---- in the child ---- */

/* A line is "ID:CONTROLLERS:PATH". Only cgroup v1 names controllers. */
static int join_cgroup(char *line)
{
    char *name = strchr(line, ':') + 1, *group = strchr(name, ':');
    _cleanup_(freep) char *path = NULL;
    _cleanup_(closep) int fd = -1;
    const char *hierarchy = str_has_prefix(name, "name=") ? name + strlen("name=") : name;

    *group++ = '\0';
    if (name[0] == '\0' && access(CGROUP_ROOT "cgroup.procs", F_OK) < 0)
        hierarchy = "unified";
    path = xasprintf(CGROUP_ROOT "%s%s/cgroup.procs", hierarchy, group);
    fd = open(path, O_WRONLY | O_CLOEXEC);
    return fd < 0 ? -errno : file_write_all(fd, "0", 1);
}

static int read_lines(int directory, const char *path, struct strlist *lines)
{
    _cleanup_(freep) char *text = NULL;
    const int r = file_read_at(directory, path, 0, PROC_FILE_MAX, &text, NULL);

    if (r >= 0)
        strlist_add_split(lines, text, '\n');
    return r;
}

static int join_cgroups(const struct exec_unit *unit)
{
    _cleanup_(strlist_done) struct strlist own = {0}, wanted = {0};
    int r = read_lines(unit->proc, "cgroup", &wanted);

    read_lines(AT_FDCWD, "/proc/self/cgroup", &own);
    for (size_t i = 0; i < wanted.count && r >= 0; i++)
        if (!strlist_has(&own, wanted.items[i]))
            r = join_cgroup(wanted.items[i]);
    return r;
}

/* The file has a heading, and a line for each resource. prlimit() would need a pid of this namespace. */
static int copy_limits(const struct exec_unit *unit)
{
    _cleanup_(strlist_done) struct strlist lines = {0};
    const int r = read_lines(unit->proc, "limits", &lines);

    for (size_t i = 1; i < lines.count; i++) {
        char soft[32] = "", hard[32] = "";
        struct rlimit limit;

        sscanf(lines.items[i], "%*25c %31s %31s", soft, hard);
        limit.rlim_cur = streq(soft, "unlimited") ? RLIM_INFINITY : strtoull(soft, NULL, 10);
        limit.rlim_max = streq(hard, "unlimited") ? RLIM_INFINITY : strtoull(hard, NULL, 10);
        if (setrlimit((int)i - 1, &limit) < 0 && errno != EPERM) /* A lower limit gives no privilege. */
            return -errno;
    }
    umask((mode_t)number(unit->status, "Umask", 8));
    return r;
}

/* The unit's User= counts first, because the main process may have run a setuid program. The capabilities
 * stay for the next steps. */
static int change_user(const struct exec_unit *unit)
{
    static gid_t groups[NGROUPS_MAX];
    const uid_t real = (uid_t)number(unit->status, "Uid", 10), uid = unit->user != NULL ? unit->user->uid
                                                                     : unit->uid != EXEC_NO_ID ? unit->uid
                                                                                               : real;
    const gid_t gid = unit->user != NULL        ? unit->user->gid
                      : unit->gid != EXEC_NO_ID ? unit->gid
                                                : (gid_t)number(unit->status, "Gid", 10);
    char *at = (char *)field(unit->status, "Groups");
    size_t count = 0;

    for (; unit->user != NULL && count < unit->user->group_count; count++)
        groups[count] = unit->user->groups[count];
    while (unit->user == NULL && uid == real && count < ARRAY_SIZE(groups) && at[strspn(at, " \t")] >= '0')
        groups[count++] = (gid_t)strtoul(at, &at, 10);
    for (int fd = 0; fd <= STDERR_FILENO; fd++) /* The command may open /dev/stdout. */
        if (fchown(fd, uid, EXEC_NO_ID) < 0)
            return -errno;
    if (prctl(PR_SET_SECUREBITS, SECBIT_NO_SETUID_FIXUP) < 0 || setgroups(count, groups) < 0 ||
        setgid(gid) < 0 || setuid(uid) < 0)
        return -errno;
    return prctl(PR_SET_DUMPABLE, 0);
}

static bool is_own_root(int root)
{
    struct stat own, other;

    return stat("/", &own) == 0 && fstat(root, &other) == 0 && own.st_dev == other.st_dev &&
           own.st_ino == other.st_ino;
}

/* The service can create namespaces meanwhile. Its user namespace is opened last, so the command never gets
 * mounts that the service has made, together with the host's setuid programs. */
static int join_namespaces(const struct exec_unit *unit)
{
    static const char *const paths[] = {"ns/cgroup", "ns/ipc", "ns/uts", "ns/net", "ns/time"};
    _cleanup_(closep) int root = openat(unit->proc, "root", O_PATH), cwd = openat(unit->proc, "cwd", O_PATH),
                          mounts = -1, user = -1;
    int r = open_namespace(unit, "ns/mnt", &mounts); /* Joined later, because it has another /proc. */

    for (size_t i = 0; i < ARRAY_SIZE(paths) && r >= 0; i++)
        r = join_namespace(unit, paths[i]);
    if (r >= 0)
        r = open_namespace(unit, "ns/user", &user);
    if (r >= 0 && unit->user != NULL && (user >= 0 || !is_own_root(root))) {
        dprintf(STDERR_FILENO,
                "With a user namespace or a root directory of its own, a service could choose the "
                "programs of another user: leave out --user\n");
        return -EPERM;
    }
    if (r >= 0 && ((mounts >= 0 && setns(mounts, 0) < 0) || fchdir(root) < 0 || chroot(".") < 0 ||
                   fchdir(cwd) < 0 || (user >= 0 && setns(user, 0) < 0)))
        return -errno;
    return r;
}

static int drop_capabilities(const struct exec_unit *unit)
{
    const uint64_t bounding = number(unit->status, "CapBnd", 16),
                   ambient = number(unit->status, "CapAmb", 16),
                   inheritable = number(unit->status, "CapInh", 16) & bounding,
                   permitted = getuid() == 0 ? number(unit->status, "CapPrm", 16) : ambient;
    const struct __user_cap_data_struct sets[] = {{permitted, permitted, inheritable},
                                                  {permitted >> 32, permitted >> 32, inheritable >> 32}};

    for (unsigned long bit = 0; prctl(PR_CAPBSET_READ, bit) >= 0; bit++)
        if ((bounding >> bit & 1) == 0 && prctl(PR_CAPBSET_DROP, bit) < 0)
            return -errno;
    if (prctl(PR_SET_SECUREBITS, unit->secure_bits) < 0 ||
        syscall(SYS_capset, &(struct __user_cap_header_struct){_LINUX_CAPABILITY_VERSION_3, 0}, sets) < 0)
        return -errno;
    for (unsigned long bit = 0; bit < 64; bit++)
        if (((ambient & inheritable) >> bit & 1) != 0 &&
            prctl(PR_CAP_AMBIENT, PR_CAP_AMBIENT_RAISE, bit, 0L, 0L) < 0)
            return -errno;
    return 0;
}

/* AppArmor shows "PROFILE (MODE)". An SELinux policy often allows only systemd to enter a domain. */
static int change_label(const struct exec_unit *unit)
{
    const char *label = unit->label, *mode = label != NULL ? strrchr(label, ' ') : NULL;
    int r = 0;

    if (mode != NULL)
        r = dprintf(unit->label_fd, "changeprofile %.*s", (int)(mode - label), label);
    else if (label != NULL)
        r = dprintf(unit->label_fd, "%s", label);
    if (r < 0)
        dprintf(STDERR_FILENO, "Warning: the command runs without the unit's security label %s: %s\n", label,
                strerror(errno));
    closefrom(STDERR_FILENO + 1);
    return 0;
}

/* This is the last step, because the service can add a filter that makes any call seem to succeed. */
static int install_filters(const struct exec_unit *unit)
{
    if (unit->has_hidden_filters)
        dprintf(STDERR_FILENO,
                "Warning: the command runs without the unit's system call filters, because the "
                "host is a container and cannot read them\n");
    if ((unit->filter_count > 0 || number(unit->status, "NoNewPrivs", 10) != 0) &&
        prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) < 0)
        return -errno;
    for (size_t i = 0; i < unit->filter_count; i++)
        if (prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &unit->filters[i]) < 0)
            return -errno;
    return 0;
}

int enter_unit(struct exec_unit *unit, struct err *err)
{
    static const struct {
        const char *what;
        int (*run)(const struct exec_unit *unit);
    } steps[] = {
        {"control group", join_cgroups},
        {"resource limits", copy_limits},
        {"user", change_user},
        {"namespaces", join_namespaces},
        {"capabilities", drop_capabilities},
        {"security label", change_label},
        {"system call filters", install_filters},
    };

    unit->label_fd = open("/proc/self/attr/current", O_WRONLY | O_CLOEXEC);
    for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
        const int r = steps[i].run(unit);

        if (r < 0)
            return err_set(err, r, "cannot give the command the unit's %s: %s", steps[i].what, strerror(-r));
    }
    return 0;
}

void enter_session(const int *ends)
{
    sigset_t none;

    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    signal(SIGPIPE, SIG_DFL);
    setsid();
    for (int fd = 0; fd <= STDERR_FILENO; fd++)
        dup2(ends[fd], fd);
}

void enter_environment(const struct strlist *variables)
{
    clearenv();
    for (size_t i = 0; i < variables->count; i++)
        putenv(variables->items[i]);
    unsetenv("NOTIFY_SOCKET"); /* The command does not speak for the service. */
}
