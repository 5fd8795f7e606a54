/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/inventories/inventory.h"

#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/vfs.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "transfer/trees/path_list.h"
#include "units/local_state/watch.h"

#define FORMAT           1u
#define LISTING_SIZE_MAX (1u << 31)
#define SECOND_NS        INT64_C(1000000000)

int64_t inventory_touch(int fd)
{
    struct stat st = {0};

    (void)futimens(fd, NULL);
    (void)fstat(fd, &st);
    return listing_ns(st.st_mtim);
}

/* ---- the directory ---- */

struct inventories inventories_of(int directory)
{
    _cleanup_(closedirp) DIR *dir = directory_open_at(directory, ".", 0);
    _cleanup_(closep) int heartbeat = openat(directory, INVENTORY_HEARTBEAT, O_RDONLY | O_CLOEXEC);
    struct inventories all = {.directory = directory};
    struct stat st;

    DIRECTORY_FOREACH (entry, dir)
        if (entry->d_name[strspn(entry->d_name, "0123456789")] == '\0')
            strlist_add(&all.ids, entry->d_name);
    if (heartbeat < 0 || fstat(heartbeat, &st) < 0)
        return all;
    all.heartbeat_ns = listing_ns(st.st_mtim);
    all.watch = flock(heartbeat, LOCK_SH | LOCK_NB) < 0 ? WATCH_RUNNING : WATCH_CRASHED;
    return all;
}

struct inventories inventories_lock(const char *key, bool creates)
{
    _cleanup_(freep) char *path = xasprintf(STATE_INVENTORIES "%s", key);
    _cleanup_(closep) int directory = -1;

    if (creates && (mkdir(STATE_INVENTORIES, 0700) == 0 || errno == EEXIST))
        (void)mkdir(path, 0700);
    directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0 || flock(directory, LOCK_EX) < 0)
        return (struct inventories){.directory = -1};
    return inventories_of(TAKE_FD(directory));
}

void inventories_done(struct inventories *all)
{
    closep(&all->directory);
    strlist_done(&all->ids);
}

/* ---- the file ---- */

/* The watcher runs before a start, and has no time for Podman. */
static int open_place(const char *place)
{
    _cleanup_(site_done) struct site site = {.name = place, .parent = -1};
    _cleanup_(closep) int root = open("/", O_PATH | O_CLOEXEC);

    if (place[0] == '/' || place[0] == '\0')
        return site_open_at(root, place);
    return site_find(&site, NULL) ?: site_open_at(site.parent, site.data);
}

struct inventory inventory_open(const struct inventories *all, uint64_t id, const struct site *site)
{
    struct inventory inventory = {.all = all};
    struct inventory_header *header = &inventory.header;
    _cleanup_(closep) int file = -1;

    (void)snprintf(inventory.id, sizeof inventory.id, "%" PRIu64, id);
    file = openat(all->directory, inventory.id, O_RDONLY | O_CLOEXEC);
    inventory.file = file_read_all(file, header, sizeof *header) == sizeof *header && header->format == FORMAT
                         ? TAKE_FD(file)
                         : -1;
    if (inventory.file < 0)
        *header = (struct inventory_header){.format = FORMAT, .is_doubtful = true};
    header->place[sizeof header->place - 1] = '\0';
    if (site != NULL && site->parent >= 0) {
        _cleanup_(freep) char *link = xasprintf("/proc/self/fd/%d/%s", site->parent, site->data),
                              *path = site->has_volume ? realpath(link, NULL) : NULL;

        if (path != NULL || !site_is_volume(site))
            (void)snprintf(header->place, sizeof header->place, "%s", path ?: site->name);
    }
    inventory.data = open_place(header->place);
    return inventory;
}

void inventory_done(struct inventory *inventory)
{
    closep(&inventory->file);
    closep(&inventory->data);
    listing_done(&inventory->now);
}

static int fail(int code, struct err *err)
{
    return err_set(err, -EIO, "cannot keep its inventory in " STATE_INVENTORIES ": %s", strerror(code));
}

int inventory_save(struct inventory *inventory, struct err *err)
{
    _cleanup_(closep) int file =
        openat(inventory->all->directory, inventory->id, O_WRONLY | O_CREAT | O_DSYNC | O_CLOEXEC, 0600);
    const int r = file < 0 ? -errno : file_write_all(file, &inventory->header, sizeof inventory->header);

    return r < 0 ? fail(-r, err) : 0;
}

/* ---- the data ---- */

/* A new directory often gets the inode number of the deleted one. */
static int64_t identity_of(int data)
{
    struct statx st = {0};

    (void)statx(data, "", AT_EMPTY_PATH, STATX_INO | STATX_BTIME, &st);
    return st.stx_mask & STATX_BTIME
               ? listing_ns((struct timespec){st.stx_btime.tv_sec, st.stx_btime.tv_nsec})
               : (int64_t)st.stx_ino;
}

static int list_data(struct inventory *inventory, struct err *err)
{
    if (inventory->now.count > 0)
        return 0;
    if (inventory->data < 0)
        return err_set(err, -EIO, "cannot open it: %s", strerror(-inventory->data));
    inventory->now_ns = inventory_touch(inventory->all->directory);
    return listing_make(&inventory->now, inventory->data, err);
}

/* The heartbeat is not synced. A journal that it shares with the data keeps the order of both. */
static int64_t heartbeat_lag_ns(const struct inventory *inventory)
{
    struct stat own, data;
    struct statfs disk;

    if (fstat(inventory->all->directory, &own) < 0 || fstat(inventory->data, &data) < 0 ||
        own.st_dev != data.st_dev || fstatfs(inventory->data, &disk) < 0 ||
        (disk.f_type != EXT4_SUPER_MAGIC && disk.f_type != XFS_SUPER_MAGIC &&
         disk.f_type != OVERLAYFS_SUPER_MAGIC))
        return 60 * SECOND_NS;
    return 3 * SECOND_NS;
}

static struct uptime uptime_of(const struct inventory *inventory)
{
    const int64_t from_ns = inventory->header.uptime.from_ns, last_ns = inventory->all->heartbeat_ns;

    if (inventory->all->watch == WATCH_ENDING)
        return (struct uptime){from_ns, last_ns, last_ns, .is_continuous = true};
    if (inventory->all->watch == WATCH_CRASHED)
        return (struct uptime){from_ns, last_ns, last_ns + heartbeat_lag_ns(inventory), false};
    return (struct uptime){MIN(from_ns, inventory->now_ns), 0, INT64_MAX, false};
}

static int read_listing(const struct inventory *inventory, struct listing *ret, struct err *err)
{
    char *bytes = NULL;
    size_t size = 0;
    const int r = file_read_fd(inventory->file, LISTING_SIZE_MAX, &bytes, &size);

    *ret = (struct listing){.items = (void *)bytes, .count = size / sizeof *ret->items};
    return r < 0 ? fail(-r, err) : 0;
}

/* The verdict on the directory that was listed. */
static bool judge_changes(struct inventory *inventory, const struct listing *before)
{
    struct inventory_header *header = &inventory->header;
    const enum watch_state watch = inventory->all->watch;
    struct uptime uptime = header->is_older ? header->uptime : uptime_of(inventory);
    /* Without a watcher, nothing shows that a unit has emptied it. */
    const bool is_exact = header->is_older ? header->is_sealed
                                           : (header->is_sealed && watch != WATCH_ENDING) ||
                                                 (watch == WATCH_NONE && inventory->now.count == 1);
    const bool is_older =
        listing_shows_loss(before, &inventory->now, is_exact ? NULL : &uptime, !header->is_older);

    if (is_older == header->is_older || (!is_older && inventory->now.is_partial))
        return header->is_older;
    uptime.at_most_until_ns = MIN(uptime.at_most_until_ns, inventory->now_ns - 1);
    header->uptime = uptime;
    header->is_sealed = is_exact;
    header->is_older = is_older;
    (void)inventory_save(inventory, NULL);
    return is_older;
}

int inventory_judge(struct inventory *inventory, struct err *err)
{
    _cleanup_(listing_done) struct listing before = {0};
    struct inventory_header *header = &inventory->header;
    const int64_t identity = inventory->data >= 0 ? identity_of(inventory->data) : -1;

    if (inventory->file < 0 || header->is_behind)
        return header->is_behind;
    if (identity == header->identity && inventory->all->watch == WATCH_RUNNING)
        return header->is_older;
    if (read_listing(inventory, &before, err) < 0)
        return -EIO;
    if (inventory->data == -ENOENT)
        return before.count > 1;
    if (list_data(inventory, err) < 0)
        return -EIO;
    if (identity == header->identity)
        return judge_changes(inventory, &before);
    /* Another directory must be a faithful copy, as after a move to a larger disk. */
    if (inventory->now.is_partial || listing_shows_loss(&before, &inventory->now, NULL, false))
        return 1;
    header->identity = identity;
    header->is_older = false;
    (void)inventory_save(inventory, NULL);
    return 0;
}

int inventory_take(struct inventory *inventory, struct err *err)
{
    _cleanup_(strbuf_done) struct strbuf bytes = {0};
    struct inventory_header *header = &inventory->header;
    const enum watch_state watch = inventory->all->watch;
    int r;

    if (list_data(inventory, err) < 0)
        return -EIO;
    if (syncfs(inventory->data) < 0)
        return err_set(err, -EIO, "cannot write it to the disk: %s", strerror(errno));
    header->is_sealed = watch == WATCH_NONE ? header->is_sealed : watch != WATCH_RUNNING;
    header->is_doubtful = header->is_doubtful && watch != WATCH_RUNNING && inventory->now.count == 1;
    header->is_older = header->is_behind = false;
    header->identity = identity_of(inventory->data);
    header->uptime = (struct uptime){.from_ns = inventory->now_ns};
    strbuf_add_bytes(&bytes, (const char *)header, sizeof *header);
    strbuf_add_bytes(&bytes, (const char *)inventory->now.items,
                     inventory->now.count * sizeof(struct listed));
    r = file_replace(inventory->all->directory, inventory->id, bytes.text, bytes.size, 0600);
    return r < 0 ? fail(-r, err) : 0;
}

/* Every other inventory has another time, and so voids the backlog. One that is newer than the shadow may be
 * of other data. */
int inventory_take_shadow(struct inventory *inventory, const struct inventory_shadow *shadow, struct err *err)
{
    _cleanup_(strlist_done) struct strlist paths = {0};
    const int64_t last_ns = inventory->header.uptime.from_ns;
    int r;

    if (inventory->all->watch != WATCH_RUNNING || inventory->now.count > 0 || inventory->file < 0 ||
        inventory->data < 0 || last_ns >= shadow->begin_ns ||
        shadow->begin_ns > inventory_touch(inventory->all->directory))
        return inventory_take(inventory, err);
    inventory->now_ns = shadow->begin_ns;
    r = backlog_read(shadow->roster_path, INVENTORY_BACKLOG, (uint64_t)last_ns, &paths)
            ? read_listing(inventory, &inventory->now, err)
            : 0;
    if (r == 0)
        r = inventory->now.count > 0 ? listing_update(&inventory->now, shadow->copy, &paths, err)
                                     : listing_make(&inventory->now, shadow->copy, err);
    r = r ?: inventory_take(inventory, err);
    if (r == 0)
        backlog_reset(shadow->roster_path, INVENTORY_BACKLOG, (uint64_t)shadow->begin_ns);
    return r;
}
