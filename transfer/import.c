/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/import.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/parse.h"
#include "transfer/programs.h"
#include "transfer/site.h"
#include "transfer/trees/local_copy.h"
#include "transfer/trees/state_tree.h"

#define UNPACKED  "unpacked" /* In the work directory. */
#define DEPTH_MAX 64u
#define HAS_FILES "it has files or is a mount point: move those away, or leave it out if it has the data"

struct target {
    int parent;
    char *name, *work; /* Relative to 'parent'. */
    const char *file;
};

static void target_done(struct target *target)
{
    closep(&target->parent);
    free(target->name);
    free(target->work);
}

static int fail(const char *action, struct err *err)
{
    return err_set(err, -EIO, "cannot %s: %s", action, strerror(errno));
}

/* Whether the entry is more than empty directories down to this depth. */
static bool has_files(int parent, const char *name, unsigned depth)
{
    const int fd = site_open_at(parent, name);
    _cleanup_(closedirp) DIR *dir = fd >= 0 ? fdopendir(fd) : NULL;

    DIRECTORY_FOREACH (entry, dir)
        if (depth == 0 || has_files(fd, entry->d_name, depth - 1))
            return true;
    return dir == NULL && fd != -ENOENT;
}

static int check_replaceable(const struct target *target, struct err *err)
{
    _cleanup_(closep) int fd = site_open_at(target->parent, target->name);

    if (has_files(target->parent, target->name, 0) ||
        (fd >= 0 && state_tree_check_movable(target->parent, fd, NULL) < 0))
        return err_set(err, -EEXIST, HAS_FILES);
    if (fd >= 0 && target->file[0] != '\0')
        return err_set(err, -EISDIR, "it is a directory, and the source is a file: remove that directory");
    return 0;
}

static int open_work(const struct target *target, struct err *err)
{
    _cleanup_(closep) int fd = site_open_at(target->parent, target->work);
    struct stat st;

    if (fd < 0 || fstat(fd, &st) < 0 || st.st_uid != geteuid() || (st.st_mode & (S_IRWXG | S_IRWXO)) != 0)
        return err_set(err, -EPERM, "%s beside it is not a private directory of root: remove it",
                       target->work);
    return TAKE_FD(fd);
}

/* ---- the steps ---- */

static int check(const struct target *target, struct err *err)
{
    const int r = check_replaceable(target, err);
    struct statvfs space;
    struct stat st;

    if (r < 0)
        return r;
    if (faccessat(target->parent, ".", W_OK, 0) < 0 || fstat(target->parent, &st) < 0 ||
        fstatvfs(target->parent, &space) < 0)
        return fail("write there", err);
    if (program_run(ARGUMENTS("tar", "--acls", "--xattrs", "--version"), NULL, NULL) < 0)
        return err_set(err, -ENOENT, "the machine has no GNU tar: install it");
    printf("%ju %ju\n", (uintmax_t)space.f_bavail * space.f_frsize, (uintmax_t)st.st_dev);
    return 0;
}

static int make_space(const struct target *target, struct err *err)
{
    uint64_t bytes;

    if (parse_uint64(target->file, 0, UINT64_MAX, &bytes) < 0)
        return err_set(err, -EINVAL, "%s is no number of bytes", target->file);
    return local_copy_await_space(target->parent, bytes, err);
}

static int unpack(const struct target *target, struct err *err)
{
    _cleanup_(closep) int work = -1;
    int r = check_replaceable(target, err);

    if (r < 0)
        return r;
    if (mkdirat(target->parent, target->work, 0700) < 0 && errno != EEXIST)
        return fail("create a directory beside it", err);
    work = open_work(target, err);
    r = work < 0 ? work : state_tree_delete_at(work, UNPACKED, err);
    if (r < 0)
        return r;
    local_copy_pace_program(&work, 1);
    if (fchdir(work) == 0 && mkdir(UNPACKED, 0700) == 0)
        execlp("tar", "tar", "--extract", "--numeric-owner", "--same-permissions", "--acls", "--xattrs",
               "--directory=" UNPACKED, NULL);
    return fail("run tar", err);
}

static int install(const struct target *target, struct err *err)
{
    _cleanup_(freep) char *unpacked = xasprintf(UNPACKED "/%s", target->file);
    _cleanup_(closep) int work = open_work(target, err);
    const int r = work < 0 ? work : check_replaceable(target, err);

    if (r < 0)
        return r;
    if (syncfs(work) < 0 || renameat(work, unpacked, target->parent, target->name) < 0)
        return fail("put the data in place", err);
    (void)unlinkat(work, UNPACKED, AT_REMOVEDIR);
    (void)unlinkat(target->parent, target->work, AT_REMOVEDIR);
    return syncfs(target->parent) < 0 ? fail("write the data to the disk", err) : 0;
}

static int check_empty(const struct target *target, struct err *err)
{
    return has_files(target->parent, target->name, DEPTH_MAX) ? err_set(err, -EEXIST, HAS_FILES) : 0;
}

static int create(const struct target *target, struct err *err)
{
    return mkdirat(target->parent, target->name, 0755) < 0 && errno != EEXIST ? fail("create it", err) : 0;
}

static const struct step {
    const char *name;
    int (*run)(const struct target *target, struct err *err);
    mode_t parents; /* The mode of missing parents; 0: they are not created. */
} steps[] = {
    {"check", check, 0},           {"unpack", unpack, 0755},        {"unpack-private", unpack, 0700},
    {"install", install, 0},       {"check-empty", check_empty, 0}, {"create", create, 0755},
    {"make-space", make_space, 0},
};

/* With uid=, Podman leaves the volume's owner alone at the first start. */
static int find_volume(const char *name, char **ret_path, struct err *err)
{
    const int r = program_run(
        PODMAN("volume", "create", "--ignore", "--opt=o=uid=0", "--opt=nocopy", "--", name), NULL, err);

    return r < 0 ? r
                 : program_run(PODMAN("volume", "inspect", "--format={{.Mountpoint}}", "--", name), ret_path,
                               err);
}

static int run_step(const struct step *step, const char *name, const char *file, struct err *err)
{
    _cleanup_(target_done) struct target target = {.parent = -1, .file = file};
    _cleanup_(freep) char *volume = NULL;
    const int r = name[0] != '/' ? find_volume(name, &volume, err) : 0;

    if (r < 0)
        return r;
    umask(~step->parents & 077);
    target.parent = state_tree_locate(volume ?: name, step->parents != 0, &target.name, err);
    if (target.parent < 0)
        return target.parent;
    target.work = xasprintf(".fleet-import-%s", target.name);
    return step->run(&target, err);
}

int import_run(const char *step, const char *target, const char *file, struct err *err)
{
    for (size_t i = 0; i < ARRAY_SIZE(steps); i++)
        if (streq(steps[i].name, step))
            return run_step(&steps[i], target, file, err);
    return err_set(err, -EINVAL, "%s is no step of an import", step);
}
