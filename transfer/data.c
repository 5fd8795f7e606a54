/* SPDX-License-Identifier: Apache-2.0 */
/* fleet-data lets a backup program read a frozen copy of units' data, and put restored data in place
 * (fleet-data(8)). It knows no cluster. It works at the sites of a move, with an id that no move has. */
#include <config.h>

#include <fcntl.h>
#include <getopt.h>
#include <inttypes.h>
#include <linux/capability.h>
#include <sched.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/disk_space.h"
#include "base/parse.h"
#include "base/times.h"
#include "base/utf8.h"
#include "protocol/move_task.h"
#include "transfer/import.h"
#include "transfer/inventories/condition.h"
#include "transfer/privileges.h"
#include "transfer/rounds/freeze.h"
#include "transfer/rounds/shadow.h"
#include "transfer/site.h"
#include "transfer/trees/local_copy.h"
#include "transfer/trees/state_tree.h"
#include "units/local_state/rules.h"
#include "units/quadlet/quadlet.h"

#define VIEW    "/run/fleet-data" /* Only the command sees what is mounted there. */
#define READ_ID 1u

#define PAUSE_DEFAULT_MS 30000u

struct job {
    uint64_t id, kept_id, pause_ms;
    bool refuses_setuid;
    struct strlist units, optional, live, private;
    char **command;
    mode_t command_umask;
    struct site *sites;
    int *shown; /* For each site, the directory that the command gets; negative: none. */
    size_t count;
    int space_lock; /* Each reader with a copy has a shared flock(2) on it. */
};

static void job_done(struct job *job)
{
    for (size_t i = 0; i < job->count; i++) {
        site_done(&job->sites[i]);
        closep(&job->shown[i]);
    }
    free(job->sites);
    free(job->shown);
    strlist_done(&job->units);
    strlist_done(&job->optional);
    strlist_done(&job->live);
    strlist_done(&job->private);
}

static int fail(const char *action, struct err *err)
{
    return err_set(err, -EIO, "cannot %s: %s", action, strerror(errno));
}

/* ---- the command; glibc 2.34 has no functions for the new calls of mounts ---- */

/* Another machine may have forged the backup, with links that lead a restore out of its directory. Linux
 * before 5.12 cannot do this. */
static int protect_host(void)
{
    struct mount_attr attributes = {.attr_set = MOUNT_ATTR_RDONLY};

    return syscall(SYS_mount_setattr, AT_FDCWD, "/", AT_RECURSIVE, &attributes, sizeof attributes) < 0 &&
                   errno != ENOSYS
               ? -1
               : 0;
}

/* A unit can put a link in place of a directory of its live data, and so choose what root reads. Linux before
 * 5.10 ignores MS_NOSYMFOLLOW. */
static int show(int tree, char *place, bool may_write, struct err *err)
{
    const unsigned long flags =
        MS_BIND | MS_REMOUNT | MS_NOSUID | MS_NODEV | MS_NOSYMFOLLOW | (may_write ? 0 : MS_RDONLY);

    for (char *slash = strchr(place, '/'); slash != NULL; slash = strchr(slash + 1, '/')) {
        *slash = '\0';
        (void)mkdir(place, 0700);
        *slash = '/';
    }
    return tree < 0 || mkdir(place, 0700) < 0 ||
                   syscall(SYS_move_mount, tree, "", AT_FDCWD, place, MOVE_MOUNT_F_EMPTY_PATH) < 0 ||
                   mount(NULL, place, NULL, MS_PRIVATE, NULL) < 0 || mount(NULL, place, NULL, flags, NULL) < 0
               ? fail("mount it for the command", err)
               : 0;
}

/* Runs the command in place of this process. A reader gets the places of the directories as further
 * arguments. */
static int execute(const struct job *job, bool may_write, struct err *err)
{
    _cleanup_(freep) int *trees = xcalloc(job->count, sizeof *trees);
    _cleanup_(strlist_done) struct strlist argv = {0};

    for (char **word = job->command; *word != NULL; word++)
        strlist_add(&argv, *word);
    for (size_t i = 0; i < job->count; i++) /* Later, the descriptors are of another mount namespace. */
        trees[i] = (int)syscall(SYS_open_tree, job->shown[i], "",
                                OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC | AT_EMPTY_PATH);
    if (unshare(CLONE_NEWNS) < 0 || mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) < 0 ||
        (may_write && protect_host() < 0) ||
        mount("tmpfs", VIEW, "tmpfs", MS_NOSUID | MS_NODEV, "mode=0700,size=1M") < 0 || chdir(VIEW) < 0)
        return fail("make a mount namespace", err);
    for (size_t i = 0; i < job->count; i++) {
        const struct site *site = &job->sites[i];
        _cleanup_(freep) char *place =
            site_is_volume(site) ? xasprintf("volumes/%s", site->name + strlen(QUADLET_VOLUME_PREFIX))
                                 : xasprintf("state/%s", site->name);

        if (job->shown[i] < 0)
            continue;
        if (show(trees[i], place, may_write, err) < 0)
            return site_blame(site, -EIO, err);
        if (!may_write)
            strlist_add(&argv, place);
    }
    if (may_write && prctl(PR_CAPBSET_DROP, (unsigned long)CAP_MKNOD) < 0)
        return fail("drop a capability", err);
    strlist_take(&argv, NULL);
    umask(job->command_umask);
    setenv("PWD", VIEW, 1);
    execvp(argv.items[0], argv.items);
    return err_set(err, -EIO, "cannot run %s: %s", argv.items[0], strerror(errno));
}

static int report(int code, const struct err *err)
{
    /* A unit has chosen the names of its files. */
    _cleanup_(freep) char *text = utf8_plain(err_text(err, code), SIZE_MAX);

    (void)fprintf(stderr, "fleet-data: %s\n", text);
    return EXIT_FAILURE;
}

/* Runs 'work' in a child, and returns its exit status. This process outlives a stop, so that it can clean up.
 */
static int supervise(int (*work)(struct job *, struct err *), struct job *job)
{
    sigset_t signals, before;
    struct err err = {0};
    int status = 0;
    pid_t child;

    sigemptyset(&signals);
    for (const int *number = (const int[]){SIGTERM, SIGINT, SIGHUP, SIGPIPE, SIGCHLD, 0}; *number != 0;
         number++)
        sigaddset(&signals, *number);
    sigprocmask(SIG_BLOCK, &signals, &before);
    child = fork();
    if (child < 0)
        return report(fail("fork", &err), &err);
    if (child == 0) {
        sigprocmask(SIG_SETMASK, &before, NULL);
        status = work(job, &err);
        _exit(status < 0 ? report(status, &err) : EXIT_SUCCESS);
    }
    while (waitpid(child, &status, WNOHANG) == 0)
        if (sigwaitinfo(&signals, NULL) != SIGCHLD)
            kill(child, SIGTERM);
    if (WIFSIGNALED(status))
        freeze_end_of(child);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
}

static int discard(struct job *job, struct err *err)
{
    for (size_t i = 0; i < job->count; i++) {
        const int r = site_discard(&job->sites[i], err);

        if (r < 0 && r != -ENOTSUP) /* Such a volume has no copy. */
            return site_blame(&job->sites[i], r, err);
    }
    return 0;
}

/* ---- read ---- */

/* Unlike a move, a reader renames nothing. So the data may be a mount point, or the target of root's link. */
static int open_source(struct site *site, struct err *err)
{
    _cleanup_(freep) char *below = NULL;
    _cleanup_(closep) int fd = site_open_source(site, err);

    if (fd == -ENOTSUP)
        return err_set(err, fd, "it has a driver or a device, so its data is elsewhere");
    if ((fd != -EBUSY && fd != -ELOOP && fd != -ENOTDIR) || site_is_volume(site))
        return TAKE_FD(fd);
    below = xasprintf("%s%s/file", site->is_private ? "private/" : "", site->name);
    fd = state_tree_open_parent("/var/lib", below, false, err);
    if (fd < 0 || state_tree_check_movable(fd, fd, err) < 0)
        return -EIO;
    return site_open_at(fd, ".");
}

/* Returns the number of sites that have data. -ENOSPC: the disk lacks the space. */
static int make_copies(struct job *job, struct err *err)
{
    _cleanup_(freep) struct shadow *shadows = xcalloc(job->count, sizeof *shadows);
    struct shadow_result result = {0};
    size_t count = 0;
    int found = 0, r;

    for (size_t i = 0; i < job->count; i++) {
        struct site *site = &job->sites[i];
        const int data = open_source(site, err);
        _cleanup_(closep) int work = -1;

        if (data == -ENOENT && !site->is_required)
            continue;
        if (data < 0)
            return site_blame(site, data, err);
        found++;
        job->shown[i] = data;
        if (strlist_has(&job->live, site->name))
            continue;
        work = site_open_work(site, READ_ID, err);
        job->shown[i] = work < 0 ? work : site_begin_copy(site, work, err);
        if (job->shown[i] < 0)
            return site_blame(site, -EIO, err);
        shadows[count++] = (struct shadow){site->name, data, .copy = job->shown[i]};
    }
    r = count > 0 ? shadows_survey(shadows, count, &result.digest, err)
                        ?: shadows_update(shadows, count, &job->units, job->pause_ms, &result, err)
                  : 0;
    for (size_t i = 0; i < count; i++)
        roster_done(&shadows[i].roster);
    (void)flock(job->space_lock, count > 0 ? LOCK_SH : LOCK_UN);
    return r < 0 ? r : found;
}

static int lock_space(const struct job *job, int operation, struct err *err)
{
    return flock(job->space_lock, operation) < 0 ? fail("lock " VIEW, err) : 0;
}

/* A reader that lacks space tries again when the other readers have deleted their copies. */
static int copy_and_execute(struct job *job, struct err *err)
{
    int r = lock_space(job, LOCK_SH, err) ?: make_copies(job, err);

    if (r == -ENOSPC) {
        for (size_t i = 0; i < job->count; i++) {
            closep(&job->shown[i]);
            job->shown[i] = -1;
        }
        r = discard(job, err) ?: lock_space(job, LOCK_EX, err) ?: make_copies(job, err);
    }
    return r > 0 ? execute(job, false, err) : r;
}

/* All readers use one id, so those of the same data take turns. Each name has a byte of the file 'locks'. */
static int lock_data(const struct job *job, int locks)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    for (size_t i = 0; i < job->count; i++)
        strlist_add(&names, job->sites[i].name);
    strlist_sort(&names); /* All processes take the locks in one order. */
    for (size_t i = 0; i < names.count; i++)
        if (freeze_lock_name(locks, names.items[i]) < 0)
            return -1;
    return 0;
}

static int read_data(struct job *job, struct err *err)
{
    _cleanup_(closep) int view = open(VIEW, O_RDONLY | O_DIRECTORY | O_CLOEXEC),
                          locks = openat(view, "locks", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    int status;

    if (locks < 0 || lock_data(job, locks) < 0)
        return fail("lock " VIEW, err);
    job->space_lock = view;
    local_copy_set_purpose(COPY_SPARE);
    if (discard(job, err) < 0)
        return -EIO;
    status = supervise(copy_and_execute, job);
    return discard(job, err) ?: status;
}

/* ---- stage and install ---- */

/* Returns the descriptor of the data that the installation will put aside. -ENOENT: there is none. */
static int open_present(struct site *site, struct err *err)
{
    int fd;

    site->is_required = false;
    fd = site_open_source(site, err);
    if (fd == -EBUSY || fd == -ELOOP || fd == -ENOTDIR || fd == -ENOTSUP)
        return err_set(err, fd,
                       "it is a link or has a mount here, so no directory can replace it: choose another "
                       "machine, or restore its files by hand");
    return fd;
}

static int execute_writer(struct job *job, struct err *err)
{
    local_copy_pace_program(job->shown, job->count);
    return execute(job, true, err);
}

static int complete_copy(const struct job *job, struct site *site, int copy, struct err *err)
{
    _cleanup_(closep) int work = site_open_work(site, job->id, err);
    _cleanup_(freep) char *names = NULL;

    if (work < 0 || (job->refuses_setuid && privileges_find(copy, UINT64_MAX, &names, err) < 0))
        return -EIO;
    if (names != NULL)
        return err_set(
            err, -EPERM,
            "it has privileged files: %s; if you trust all machines that could write the backup, use "
            "--allow-setuid",
            names);
    return syncfs(copy) < 0 || renameat(work, SITE_PARTIAL, work, SITE_COMPLETE) < 0 || fsync(work) < 0
               ? fail("write to the disk", err)
               : 0;
}

static int fill_copies(struct job *job, struct err *err)
{
    int status;

    for (size_t i = 0; i < job->count; i++) {
        struct site *site = &job->sites[i];
        _cleanup_(closep) int present = open_present(site, err), work = -1;

        if (present < 0 && present != -ENOENT)
            return site_blame(site, present, err);
        work = site_open_target(
            site, present >= 0 ? site->is_private : strlist_has(&job->private, site->name), err);
        job->shown[i] = work < 0 ? work : site_begin_copy(site, work, err);
        if (job->shown[i] < 0)
            return site_blame(site, -EIO, err);
    }
    status = supervise(execute_writer, job);
    for (size_t i = 0; i < job->count && status == 0; i++)
        if (complete_copy(job, &job->sites[i], job->shown[i], err) < 0)
            return site_blame(&job->sites[i], -EIO, err);
    return status;
}

static int stage(struct job *job, struct err *err)
{
    const int status = discard(job, err) ?: fill_copies(job, err);

    if (status != 0)
        (void)discard(job, NULL);
    return status;
}

static int list_kept(struct job *job, struct err *err)
{
    for (size_t i = 0; i < job->count; i++) {
        const char *entry;

        if (site_find(&job->sites[i], err) < 0)
            return site_blame(&job->sites[i], -EIO, err);
        job->shown[i] = site_open_kept(&job->sites[i], job->id, &entry);
        if (job->shown[i] >= 0)
            puts(job->sites[i].name);
    }
    return 0;
}

/* Puts the present data aside, and the kept data in its place. Neither is ever a staged copy, which "discard"
 * would delete. */
static int exchange(struct site *site, struct err *err)
{
    _cleanup_(site_done) struct site kept = {site->name, site->kept_id, .parent = -1};
    const char *entry = NULL;
    _cleanup_(closep) int from =
                              site_find(&kept, err) < 0 ? -EIO : site_open_kept(&kept, kept.move_id, &entry),
                          work = -1;

    if (from < 0)
        return err_set(err, -ENODATA, "it has no kept data with this id");
    work = site_open_target(site, kept.is_private, err);
    if (work < 0)
        return work;
    if ((renameat(site->parent, site->data, work, SITE_DISPLACED) < 0 && errno != ENOENT) ||
        renameat(from, entry, site->parent, site->data) < 0)
        return fail("rename it", err);
    (void)unlinkat(kept.parent, kept.work, AT_REMOVEDIR);
    return site_install(site, err);
}

static int check_installable(const struct job *job, struct site *site, struct err *err)
{
    _cleanup_(closep) int present = open_present(site, err), work = site_find_work(site, job->id),
                          copy = site_open_at(work, SITE_COMPLETE);

    if (present < 0 && present != -ENOENT)
        return present;
    if (copy < 0 && job->kept_id == 0)
        return err_set(err, -ENODATA, "it has no staged copy with this id");
    return present >= 0 ? site_check_writers(present, NULL, err) : 0;
}

/* The work directory stays only for displaced data. */
static void name_displaced(const struct site *site)
{
    _cleanup_(freep) char *link = xasprintf("/proc/self/fd/%d", site->parent), *parent = realpath(link, NULL),
                          *what = state_describe_data(site->name);

    if (unlinkat(site->parent, site->work, AT_REMOVEDIR) < 0 && errno != ENOENT)
        printf("The earlier data of %s stays in %s/%s until you delete it with fleetctl clean --what=moved\n",
               what, parent ?: "..", site->work);
}

static int install(struct job *job, struct err *err)
{
    for (size_t i = 0; i < job->count; i++)
        if (check_installable(job, &job->sites[i], err) < 0)
            return site_blame(&job->sites[i], -EIO, err);
    for (size_t i = 0; i < job->count; i++) {
        job->sites[i].kept_id = job->kept_id;
        if (condition_restore_data(job->kept_id != 0 ? exchange : site_install, &job->sites[i], err) < 0)
            return site_blame(&job->sites[i], -EIO, err);
        name_displaced(&job->sites[i]);
    }
    return 0;
}

static int retire(struct job *job, struct err *err)
{
    for (size_t i = 0; i < job->count; i++) {
        struct site *site = &job->sites[i];
        _cleanup_(closep) int present = open_present(site, err);

        if (present == -ENOENT)
            continue;
        if (present < 0 || site_check_writers(present, NULL, err) < 0 ||
            condition_replace_data(site_retire, site, false, err) < 0)
            return site_blame(site, -EIO, err);
        name_displaced(site);
    }
    return 0;
}

/* ---- the command line ---- */

static const struct task {
    const char *name;
    int (*run)(struct job *job, struct err *err); /* Returns an exit status, or a negative errno. */
    bool has_command, has_id;
} tasks[] = {
    {"read", read_data, true, false},  {"stage", stage, true, true},    {"install", install, false, true},
    {"discard", discard, false, true}, {"retire", retire, false, true}, {"kept", list_kept, false, true},
};

static int read_options(struct job *job, int argc, char **argv, struct err *err)
{
    static const struct option known[] = {
        {"id", required_argument, NULL, 'i'},
        {"pause", required_argument, NULL, 'p'},
        {"unit", required_argument, NULL, 'u'},
        {"optional", required_argument, NULL, 'o'},
        {"live", required_argument, NULL, 'l'},
        {"private", required_argument, NULL, 'd'},
        {"refuse-setuid", no_argument, NULL, 's'},
        {"kept", required_argument, NULL, 'k'},
        {0},
    };

    for (;;)
        switch (getopt_long(argc, argv, "", known, NULL)) {
        case 'i':
            if (parse_uint64(optarg, RESTORE_ID_MIN, UINT64_MAX, &job->id) < 0)
                return err_set(err, -EINVAL, "--id needs a number with at least 13 digits");
            break;
        case 'k':
            if (parse_uint64(optarg, RESTORE_ID_MIN, UINT64_MAX, &job->kept_id) < 0)
                return err_set(err, -EINVAL, "--kept needs the id of an earlier installation");
            break;
        case 'p':
            if (duration_parse(optarg, &job->pause_ms, err) < 0)
                return err_prefix(err, -EINVAL, "--pause");
            break;
        case 'u': strlist_add(&job->units, optarg); break;
        case 'o': strlist_add(&job->optional, optarg); break;
        case 'l': strlist_add(&job->live, optarg); break;
        case 'd': strlist_add(&job->private, optarg); break;
        case 's': job->refuses_setuid = true; break;
        case -1: return 0;
        default: return err_set(err, -EINVAL, "see fleet-data(8) for the options");
        }
}

static int read_names(struct job *job, char **names, size_t count, struct err *err)
{
    job->sites = xcalloc(count, sizeof *job->sites);
    job->shown = xcalloc(count, sizeof *job->shown);
    for (; job->count < count; job->count++) {
        char *name = names[job->count];
        const struct strlist one = {.items = &name, .count = 1},
                             earlier = {.items = names, .count = job->count};

        if (!state_directory_is_valid(name) || state_find_fleet_directory(&one) != NULL ||
            state_overlaps(&one, &earlier))
            return err_set(err, -EINVAL, "\"%.64s\" is not a state directory or volume of its own", name);
        job->sites[job->count] =
            (struct site){name, job->id, !strlist_has(&job->optional, name), .parent = -1};
        job->shown[job->count] = -1;
    }
    return 0;
}

/* Returns the task, or NULL. */
static const struct task *read_job(struct job *job, int argc, char **argv, struct err *err)
{
    int end = 1;

    while (end < argc && !streq(argv[end], "--"))
        end++;
    job->command = end + 1 < argc ? argv + end + 1 : NULL;
    if (read_options(job, end, argv, err) < 0)
        return NULL;
    for (const struct task *task = tasks; task < tasks + ARRAY_SIZE(tasks) && end - optind > 1; task++)
        if (streq(task->name, argv[optind]) && task->has_command == (job->command != NULL) &&
            task->has_id == (job->id != READ_ID))
            return read_names(job, argv + optind + 1, (size_t)(end - optind - 1), err) < 0 ? NULL : task;
    err_set(
        err, -EINVAL,
        "usage: read DATA... -- COMMAND, stage --id=ID DATA... -- COMMAND, or install|discard|retire|kept "
        "--id=ID DATA... (man fleet-data)");
    return NULL;
}

int main(int argc, char **argv)
{
    _cleanup_(job_done) struct job job = {.id = READ_ID, .pause_ms = PAUSE_DEFAULT_MS};
    struct err err = {0};
    const struct task *task;
    struct rlimit files;
    int r;

    disk_claims_use(DISK_CLAIMS_DIRECTORY);
    if (argc == 5 && streq(argv[1], "import")) {
        r = import_run(argv[2], argv[3], argv[4], &err);
        return r < 0 ? report(r, &err) : 0;
    }
    task = read_job(&job, argc, argv, &err);
    if (task == NULL) {
        report(-EINVAL, &err);
        return 2;
    }
    /* A unit's user must be able to enter the parents of its state directory. */
    job.command_umask = umask(022);
    if (getrlimit(RLIMIT_NOFILE, &files) == 0) /* For deep trees. */
        setrlimit(RLIMIT_NOFILE, &(struct rlimit){files.rlim_max, files.rlim_max});
    r = mkdir(VIEW, 0700) < 0 && errno != EEXIST ? fail("create " VIEW, &err) : task->run(&job, &err);
    return r < 0 ? report(r, &err) : r;
}
