/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/site.h"

#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <sys/stat.h>
#include <syslog.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "protocol/move_task.h"
#include "transfer/labels.h"
#include "transfer/programs.h"
#include "transfer/trees/scan.h"
#include "transfer/trees/state_tree.h"
#include "transfer/users.h"
#include "units/local_state/rules.h"
#include "units/quadlet/quadlet.h"

/* A volume with a driver or a device has its data elsewhere. */
#define MOUNTPOINT_FORMAT \
    "--format={{if and (eq .Driver \"local\") (not (index .Options \"device\"))}}{{.Mountpoint}}{{end}}"

static int fail(const char *action, struct err *err)
{
    return err_set(err, -EIO, "cannot %s: %s", action, strerror(errno));
}

int site_blame(const struct site *site, int code, struct err *err)
{
    _cleanup_(freep) char *what = site != NULL && code != -EPIPE ? state_describe_data(site->name) : NULL;

    return what != NULL ? err_prefix(err, code, "%s", what) : code;
}

int site_open_at(int directory, const char *name)
{
    const int fd =
        directory >= 0 ? openat(directory, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC) : -1;

    return fd >= 0 ? fd : directory >= 0 ? -errno : -ENOENT;
}

/* An entry that cannot be examined counts as present. */
static bool has_entry(int directory, const char *name)
{
    struct stat st;

    return directory >= 0 && (fstatat(directory, name, &st, AT_SYMLINK_NOFOLLOW) == 0 || errno != ENOENT);
}

/* readdir() would fetch a thousand entries. */
bool site_has_entries(int directory, const char *name)
{
    _cleanup_(closep) int fd = openat(directory, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    struct dirent64 buffer[2];
    ssize_t size;

    if (fd < 0)
        return has_entry(directory, name);
    while ((size = getdents64(fd, buffer, sizeof buffer)) > 0)
        for (ssize_t at = 0; at < size;) {
            const struct dirent64 *entry = (const void *)((const char *)buffer + at);

            if (!streq(entry->d_name, ".") && !streq(entry->d_name, ".."))
                return true;
            at += entry->d_reclen;
        }
    return size < 0 && has_entry(directory, name);
}

static bool has_data(const struct site *site)
{
    return site_has_entries(site->parent, site->data);
}

static int sync_site(const struct site *site, struct err *err)
{
    return site->parent >= 0 && syncfs(site->parent) < 0 ? fail("write to the disk", err) : 0;
}

/* ---- where a site is ---- */

void site_done(struct site *site)
{
    closep(&site->parent);
    site->parent = -1;
    free(TAKE_PTR(site->data));
    free(TAKE_PTR(site->work));
}

/* NULL: the site is no volume. */
static const char *volume_of(const struct site *site)
{
    return str_has_prefix(site->name, QUADLET_VOLUME_PREFIX) ? site->name + strlen(QUADLET_VOLUME_PREFIX)
                                                             : NULL;
}

bool site_is_volume(const struct site *site)
{
    return volume_of(site) != NULL;
}

void site_ask_mountpoints(const struct site *sites, size_t count, struct strlist *ret)
{
    _cleanup_(strlist_done) struct strlist argv = {0};
    _cleanup_(freep) char *output = NULL;
    size_t first_name;

    strlist_add_split(&argv, "podman,volume,inspect," MOUNTPOINT_FORMAT ",--", ',');
    first_name = argv.count;
    for (size_t i = 0; i < count; i++)
        if (site_is_volume(&sites[i]))
            strlist_add(&argv, volume_of(&sites[i]));
    strlist_take(&argv, NULL);
    if (argv.items[first_name] != NULL && program_run((const char *const *)argv.items, &output, NULL) == 0)
        strlist_add_split(ret, output, '\n');
}

/* The volume may be gone by now. For a missing one, Podman describes another whose name begins alike. The
 * caller owns the path. */
static char *find_mountpoint(const struct site *site)
{
    _cleanup_(strlist_done) struct strlist own = {0};
    _cleanup_(freep) char *end = xasprintf("/%s", site->data);
    const struct strlist *paths = site->mountpoints ?: &own;

    if (site->mountpoints == NULL)
        site_ask_mountpoints(site, 1, &own);
    for (size_t i = 0; i < paths->count; i++)
        if (str_has_suffix(paths->items[i], end) && access(paths->items[i], F_OK) == 0)
            return xstrdup(paths->items[i]);
    return NULL;
}

/* The work directory is outside the volume, so it outlasts "podman volume rm". */
static int locate_volume(struct site *site, bool creates, struct err *err)
{
    const char *volume = volume_of(site);
    _cleanup_(freep) char *path = find_mountpoint(site);
    int r = path != NULL ? 0 : program_run(PODMAN("volume", "exists", "--", volume), NULL, err);

    if (r == -ENOENT && creates)
        r = program_run(PODMAN("volume", "create", "--ignore", "--", volume), NULL, err) < 0 ? -EIO : 0;
    site->has_volume = r == 0;
    if (r == -ENOENT)
        r = program_run(PODMAN("info", "--format={{.Store.VolumePath}}"), &path, err);
    else if (r >= 0 && path == NULL)
        r = program_run(PODMAN("volume", "inspect", MOUNTPOINT_FORMAT, "--", volume), &path, err);
    if (r < 0)
        return -EIO;
    if (site->has_volume && !str_has_suffix(path, site->data))
        return err_set(err, -ENOTSUP, "it has a driver or a device: bring its data along, and use --copied");
    if (site->has_volume)
        path[strlen(path) - strlen(site->data)] = '\0';
    site->parent = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return site->parent < 0 && errno != ENOENT ? fail("open the directory of Podman's volumes", err) : 0;
}

char *site_work_name(const struct site *site, uint64_t id)
{
    return xasprintf(SITE_WORK_PREFIX "%" PRIu64 "-%.*s", id, (int)strcspn(site->data, "/"), site->data);
}

static int locate(struct site *site, bool is_private, bool creates, struct err *err)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", is_private ? "private" : "", site->name);
    const char *leaf = volume_of(site) ?: strrchr(path, '/') + 1;
    int r;

    site_done(site);
    site->is_private = is_private;
    site->data = xasprintf("%s%s", leaf, volume_of(site) != NULL ? "/_data" : "");
    site->work = site_work_name(site, site->move_id);
    if (volume_of(site) != NULL)
        return locate_volume(site, creates, err);
    if (is_private && creates && mkdir(STATE_PRIVATE_ROOT, 0700) < 0 && errno != EEXIST)
        return fail("create " STATE_PRIVATE_ROOT, err);
    r = state_tree_open_parent("/var/lib", path + !is_private, creates, err);
    site->parent = r >= 0 ? r : -1;
    return r >= 0 || (r == -ENOENT && !creates) ? 0 : -EIO;
}

/* systemd's link to a private state directory stays if a user deletes that directory. */
static bool is_link_to_private(const struct site *site)
{
    char target[PATH_MAX] = "";
    const char *rest = target;

    if (site->parent < 0 || readlinkat(site->parent, site->data, target, sizeof target - 1) < 0)
        return false;
    while (str_has_prefix(rest, "../"))
        rest += strlen("../");
    return str_has_prefix(rest, "private/") && streq(rest + strlen("private/"), site->name);
}

/* Chooses between the two places of a state directory: by the work directory, or else by the data. */
int site_find(struct site *site, struct err *err)
{
    int r = locate(site, false, false, err);
    bool is_linked;

    if (r < 0 || volume_of(site) != NULL || has_entry(site->parent, site->work))
        return r;
    is_linked = is_link_to_private(site);
    r = locate(site, true, false, err);
    if (r < 0 || is_linked || has_entry(site->parent, site->work) || has_entry(site->parent, site->data))
        return r;
    return locate(site, false, false, err);
}

int site_find_data(struct site *site, struct err *err)
{
    site->move_id = 0;
    return site_find(site, err);
}

int site_find_other_place(const struct site *site, struct site *ret, struct err *err)
{
    *ret = (struct site){.name = site->name, .parent = -1};
    return volume_of(site) != NULL ? 0 : locate(ret, !site->is_private, false, err);
}

/* The service's user may own the parent, and could have made a directory of this name. */
int site_find_work(const struct site *site, uint64_t id)
{
    _cleanup_(freep) char *name = site->parent >= 0 ? site_work_name(site, id) : NULL;
    _cleanup_(closep) int fd = site_open_at(site->parent, name);
    struct stat st;

    return fd < 0 || fstat(fd, &st) < 0 || st.st_uid != geteuid() || (st.st_mode & 077) != 0 ? -ENOENT
                                                                                             : TAKE_FD(fd);
}

int site_open_work(const struct site *site, uint64_t id, struct err *err)
{
    _cleanup_(freep) char *name = site_work_name(site, id);
    int fd;

    if (mkdirat(site->parent, name, 0700) < 0 && errno != EEXIST)
        return fail("create a directory beside it", err);
    fd = site_find_work(site, id);
    return fd < 0 ? err_set(err, -EPERM, "%s beside it is not a closed directory of root's: remove it", name)
                  : fd;
}

int site_open_kept(const struct site *site, uint64_t id, const char **ret_entry)
{
    _cleanup_(closep) int work = site_find_work(site, id);

    *ret_entry = id < RESTORE_ID_MIN || has_entry(work, SITE_DISPLACED) ? SITE_DISPLACED : SITE_OLD;
    return has_entry(work, *ret_entry) ? TAKE_FD(work) : -ENOENT;
}

static int open_work(const struct site *site, struct err *err)
{
    return site_open_work(site, site->move_id, err);
}

static int open_data(const struct site *site, struct err *err)
{
    _cleanup_(closep) int fd = site_open_at(site->parent, site->data);
    int r;

    if (fd == -ELOOP || fd == -ENOTDIR)
        return err_set(err, fd,
                       "it is a link, or no directory: stop the unit, copy its data, and use --copied");
    if (fd < 0)
        return err_set(err, fd, "%s", fd == -ENOENT ? "it does not exist" : strerror(-fd));
    r = state_tree_check_movable(site->parent, fd, err);
    return r < 0 ? -EBUSY : TAKE_FD(fd);
}

/* Only one of the two places of a state directory may be in use. The usual one may have systemd's link. */
static int check_other_place(const struct site *site, bool clears, struct err *err)
{
    _cleanup_(site_done) struct site other = {.parent = -1};
    _cleanup_(closep) int fd = -1;

    if (site_find_other_place(site, &other, err) < 0)
        return -EIO;
    if (other.parent < 0)
        return 0;
    fd = site_open_at(other.parent, other.data);
    if (fd >= 0 && has_data(&other))
        return err_set(err, -EEXIST, "there is also " STATE_PRIVATE_ROOT "%s: remove one of the two",
                       site->name);
    if (clears && fd >= 0)
        (void)unlinkat(other.parent, other.data, AT_REMOVEDIR);
    else if (clears && readlinkat(other.parent, other.data, (char[1]){0}, 1) > 0)
        (void)unlinkat(other.parent, other.data, 0);
    return 0;
}

int site_open_source(struct site *site, struct err *err)
{
    int r = site_find(site, err);

    if (r >= 0)
        r = check_other_place(site, false, err);
    if (r >= 0)
        r = open_data(site, err);
    return r == -ENOENT && site->is_required ? -ENODATA : r;
}

/* Each call of Podman is slow, so a volume is located only once. */
int site_open_target(struct site *site, bool is_private, struct err *err)
{
    const int r = site->has_volume && !is_private ? 0 : locate(site, is_private, true, err);

    return r < 0 ? r : open_work(site, err);
}

/* Podman has labelled the volume when it created it. */
void site_label_copy(const struct site *site, int copy)
{
    _cleanup_(closep) int data = site->has_volume ? site_open_at(site->parent, site->data) : -1;

    if (data >= 0)
        labels_copy(data, copy);
}

int site_begin_copy(const struct site *site, int work, struct err *err)
{
    _cleanup_(closep) int copy =
        mkdirat(work, SITE_PARTIAL, 0700) == 0 ? site_open_at(work, SITE_PARTIAL) : -1;

    if (copy < 0 || fchmod(copy, 0755) < 0)
        return fail("create a directory beside it", err);
    site_label_copy(site, copy);
    return TAKE_FD(copy);
}

/* ---- what would stay behind ---- */

static int check_writers(int data, const struct users_search *search, struct err *err)
{
    struct err why = {0};
    const int r = users_check(data, search, &why);

    if (r == -EBUSY)
        return err_set(
            err, r,
            "%s, and would write to the old copy: end that process, or tie its unit by MachineOf=", why.text);
    return r < 0 ? err_set(err, r, "%s", why.text) : 0;
}

/* An older fleetd names no units. */
int site_check_other_writers(const struct site *site, int data, uint64_t until_ms, struct err *err)
{
    const struct users_search search = {.only_writers = true, .running = site->units, .until_ms = until_ms};

    return site->units->count > 0 ? check_writers(data, &search, err) : 0;
}

int site_check_writers(int data, const struct stamps *inodes, struct err *err)
{
    return check_writers(data, &(struct users_search){.only_writers = true, .inodes = inodes}, err);
}

static char *last_pass_path(const struct site *site)
{
    return xasprintf(MOVES_DIRECTORY "/%" PRIu64 ".last-pass", site->move_id);
}

void site_note_last_pass(const struct site *site)
{
    _cleanup_(freep) char *path = last_pass_path(site);

    (void)unlink(path);
    (void)mknod(path, S_IFREG | 0600, 0);
}

uint64_t site_last_pass_ms(const struct site *site)
{
    _cleanup_(freep) char *path = last_pass_path(site);
    struct stat st;

    return stat(path, &st) == 0 ? (uint64_t)st.st_mtim.tv_sec * 1000 : 0;
}

/* After a reboot, the time of the rename has to do. */
static void keep_time_of_last_pass(const struct site *site)
{
    _cleanup_(freep) char *path = last_pass_path(site);
    struct stat st;

    if (site->parent >= 0 && stat(path, &st) == 0)
        (void)utimensat(site->parent, site->work, (struct timespec[2]){st.st_mtim, st.st_mtim},
                        AT_SYMLINK_NOFOLLOW);
}

static int check_old(const struct site *site, int work, int old, const char *entry, struct err *err)
{
    _cleanup_(freep) char *changed = NULL;
    struct err why = {0};
    struct stat st;

    if (users_check(old, &(struct users_search){0}, &why) < 0)
        return err_set(err, -EBUSY, "its old copy stays, because %s: end that process, or use --force",
                       why.text);
    if (fstat(work, &st) < 0)
        return fail("examine its old copy", err);
    if (scan_find_change(old, st.st_mtim, &changed, err) < 0)
        return -EIO;
    return changed == NULL
               ? 0
               : err_set(err, -EBUSY,
                         "%s/%s%.200s has changed since the %s: save what you need from it, and use --force",
                         site->work, entry, changed + 1,
                         site->move_id >= RESTORE_ID_MIN ? "restore" : "move");
}

/* ---- tasks ---- */

int site_check_target(struct site *site, struct err *err)
{
    _cleanup_(closep) int fd = -1;

    site->is_required = false;
    fd = site_open_source(site, err);
    if (fd < 0)
        return fd == -ENOENT ? 0 : fd;
    return has_data(site)
               ? err_set(err, -EEXIST, "it already has data there: delete that, or choose another machine")
               : 0;
}

/* The work directory stays, so that a repetition knows that the copy is in place. */
int site_install(struct site *site, struct err *err)
{
    _cleanup_(closep) int work = -1;

    if (site_find(site, err) < 0)
        return -EIO;
    if (!has_entry(site->parent, site->work))
        return has_data(site) ? SITE_HAS_DATA : SITE_EMPTY;
    work = volume_of(site) != NULL && !site->has_volume ? site_open_target(site, false, err)
                                                        : open_work(site, err);
    if (work < 0)
        return work;
    if (has_entry(work, SITE_PARTIAL))
        return err_set(err, -ENODATA, "its copy is incomplete");
    if (has_entry(work, SITE_COMPLETE)) {
        if (check_other_place(site, true, err) < 0)
            return -EEXIST;
        /* ExecPrepare= may have written there. */
        if (has_data(site) && renameat(site->parent, site->data, work, SITE_DISPLACED) < 0)
            return fail("put the present directory aside", err);
        if (renameat(work, SITE_COMPLETE, site->parent, site->data) < 0)
            return fail("put the copy in place", err);
    }
    if (!has_entry(site->parent, site->data))
        return err_set(err, -ENODATA, "its copy is gone");
    if (volume_of(site) == NULL) /* The policy may have further labels for the paths within it. */
        labels_restore(site->parent, site->data);
    return sync_site(site, err) < 0 ? -EIO : SITE_INSTALLED;
}

/* Podman refuses while any container names the volume, even a stopped one. */
static int remove_volume(const struct site *site, struct err *err)
{
    struct err why = {0};

    if (program_run(PODMAN("volume", "rm", "--", volume_of(site)), NULL, &why) == 0)
        return 0;
    if (mkdirat(site->parent, site->data, 0755) < 0 && errno != EEXIST)
        return err_set(err, -EIO, "cannot leave it empty (%s), or remove it: %s", strerror(errno), why.text);
    labels_restore(site->parent, site->data);
    syslog(LOG_NOTICE, "The volume %s stays, and is empty: %s", volume_of(site), why.text);
    return sync_site(site, err);
}

int site_remove_if_empty(struct site *site, struct err *err)
{
    if (has_data(site))
        return 0;
    if (site->has_volume)
        return remove_volume(site, err);
    (void)unlinkat(site->parent, site->data, AT_REMOVEDIR);
    return check_other_place(site, true, err);
}

int site_retire(struct site *site, struct err *err)
{
    _cleanup_(closep) int work = -1;

    if (site_find(site, err) < 0)
        return -EIO;
    /* A return from a failover needs the empty directories, too. */
    if (has_data(site) || (site->mirror_id != 0 && has_entry(site->parent, site->data))) {
        work = open_work(site, err);
        if (work < 0)
            return work;
        if (renameat(site->parent, site->data, work, has_data(site) ? SITE_OLD : SITE_OLD_EMPTY) < 0)
            return fail("rename it", err);
    }
    keep_time_of_last_pass(site);
    return sync_site(site, err) < 0 ? -EIO : site_remove_if_empty(site, err);
}

/* The work directory goes with its last entry. */
static int delete_copies(struct site *site, const char *const *names, struct err *err)
{
    _cleanup_(closep) int work = -1;
    int r = site_find(site, err);

    if (r < 0 || !has_entry(site->parent, site->work))
        return r;
    r = work = open_work(site, err);
    for (; *names != NULL && r >= 0; names++) {
        (void)unlinkat(work, *names, 0); /* A file may have had the place of the data. */
        /* A copy that is half deleted must not keep the name of a whole one. */
        if (renameat(work, *names, work, SITE_PARTIAL) == 0)
            r = fsync(work) < 0 ? fail("write to the disk", err)
                                : state_tree_delete_at(work, SITE_PARTIAL, err);
        else if (errno != ENOENT) /* The disk may be too full for that. */
            r = state_tree_delete_at(work, *names, err);
    }
    if (r >= 0)
        (void)unlinkat(site->parent, site->work, AT_REMOVEDIR);
    return r;
}

int site_discard(struct site *site, struct err *err)
{
    return delete_copies(site, ARGUMENTS(SITE_PARTIAL, SITE_COMPLETE), err);
}

int site_undo(struct site *site, struct err *err)
{
    return site_discard(site, err) < 0 ? -EIO : site_remove_if_empty(site, err);
}

int site_refuse_only_copy(struct err *err)
{
    return err_set(err, -EBUSY,
                   "the present home has none of this data, so the old copy may be the only one: restore "
                   "the data, or use --force");
}

int site_check_old(struct site *site, struct err *err)
{
    _cleanup_(closep) int work = -1, old = -1;
    const char *entry;

    if (site_find(site, err) < 0)
        return -EIO;
    if (!has_entry(site->parent, site->work))
        return 0;
    work = open_work(site, err);
    if (work < 0)
        return work;
    entry = site->move_id >= RESTORE_ID_MIN && has_entry(work, SITE_DISPLACED) ? SITE_DISPLACED : SITE_OLD;
    old = site_open_at(work, entry);
    if (old < 0)
        return old == -ENOENT ? 0 : err_set(err, old, "cannot open its old copy: %s", strerror(-old));
    return site->home_lacks_data ? site_refuse_only_copy(err) : check_old(site, work, old, entry, err);
}

int site_purge(struct site *site, struct err *err)
{
    if (site->move_id >= RESTORE_ID_MIN)
        return delete_copies(site, ARGUMENTS(SITE_PARTIAL, SITE_COMPLETE, SITE_OLD, SITE_DISPLACED), err);
    return delete_copies(site, ARGUMENTS(SITE_PARTIAL, SITE_OLD, SITE_OLD_EMPTY), err);
}
