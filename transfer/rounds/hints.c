/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/rounds/hints.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <string.h>
#include <sys/fanotify.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/name_map.h"

#define NAME_EVENTS    (FAN_CREATE | FAN_DELETE | FAN_MOVE)
#define INODE_EVENTS   (FAN_MODIFY | FAN_ATTRIB | FAN_CLOSE_WRITE | FAN_MOVE_SELF)
#define HINTS_MAX      200000u /* Inodes and names. */
#define READS_MAX      64u     /* A queue that is not empty by then fills too quickly. */
#define EVENT_SIZE_MAX 1024
#define FILTER_BITS    (1u << 20)
#define KEY_SIZE       sizeof "ffffffffffffffff"

struct hints {
    int events, directory;
    bool is_tested, has_gap, takes_own_closes;
    struct name_map inodes; /* Of struct hint. */
    size_t name_count;
    uint8_t filter[FILTER_BITS / NBBY]; /* It spares most lookups. */
};

/* Another host can change a network file system, and ZFS can roll back, without an event. */
static bool has_all_events(int directory)
{
    struct statfs disk;

    return fstatfs(directory, &disk) == 0 &&
           (disk.f_type == EXT4_SUPER_MAGIC || disk.f_type == XFS_SUPER_MAGIC ||
            (uint32_t)disk.f_type == BTRFS_SUPER_MAGIC);
}

static int open_events(void)
{
    return fanotify_init(FAN_CLOEXEC | FAN_NONBLOCK | FAN_REPORT_FID | FAN_REPORT_DFID_NAME, O_RDONLY);
}

static int subscribe(int events, int directory, uint64_t mask)
{
    return fanotify_mark(events, FAN_MARK_ADD | FAN_MARK_FILESYSTEM, mask, directory, NULL);
}

struct hints *hints_begin(int directory)
{
    _cleanup_(closep) int events = open_events();
    struct hints *hints;

    if (events < 0 || !has_all_events(directory) ||
        subscribe(events, directory, NAME_EVENTS | INODE_EVENTS | FAN_ONDIR) < 0)
        return NULL;
    hints = NEW0(struct hints);
    hints->events = TAKE_FD(events);
    hints->directory = directory;
    return hints;
}

const char *hints_remedy(int directory)
{
    _cleanup_(closep) int events = open_events();

    if (events < 0 && errno == EINVAL)
        return "use Linux 5.9 or later";
    if (!has_all_events(directory))
        return "put the data on ext4 or XFS";
    if (events < 0 || subscribe(events, directory, INODE_EVENTS) < 0)
        return "it refuses to watch the file system, as in a container or on a subvolume of btrfs";
    return "put the data on a disk where other programs change or open fewer files";
}

static void hint_done(void *hint)
{
    name_set_done(&((struct hint *)hint)->names);
}

void hints_free(struct hints *hints)
{
    if (hints == NULL)
        return;
    close(hints->events);
    name_map_done(&hints->inodes, hint_done);
    free(hints);
}

void hints_include_opens(struct hints *hints)
{
    if (!hints_read(hints))
        return;
    hints->takes_own_closes = true;
    if (subscribe(hints->events, hints->directory, FAN_OPEN) < 0)
        hints->has_gap = true;
}

static const char *key_of(uint64_t inode, char key[static KEY_SIZE])
{
    (void)snprintf(key, KEY_SIZE, "%" PRIx64, inode);
    return key;
}

static struct hint *ensure(struct hints *hints, uint64_t inode)
{
    char key[KEY_SIZE];

    setbit(hints->filter, inode % FILTER_BITS);
    return NAME_MAP_ENSURE(&hints->inodes, key_of(inode, key), struct hint);
}

void hints_add(struct hints *hints, uint64_t inode)
{
    if (hints != NULL)
        (void)ensure(hints, inode);
}

const struct hint *hints_find(const struct hints *hints, uint64_t inode)
{
    char key[KEY_SIZE];

    return isset(hints->filter, inode % FILTER_BITS) ? name_map_get(&hints->inodes, key_of(inode, key))
                                                     : NULL;
}

/* An inode that is gone needs no hint, because its directory has one with its name. */
static void take_record(struct hints *hints, uint64_t mask, struct fanotify_event_info_fid *record)
{
    struct file_handle *handle = (void *)record->handle;
    _cleanup_(closep) int fd = open_by_handle_at(hints->directory, handle, O_PATH | O_CLOEXEC);
    struct hint *hint;
    struct stat st;

    if (fd < 0 || fstat(fd, &st) < 0) {
        hints->has_gap = hints->has_gap || errno != ESTALE;
        return;
    }
    hint = ensure(hints, st.st_ino);
    hint->is_written = hint->is_written || (mask & FAN_MODIFY && S_ISREG(st.st_mode));
    if (mask & NAME_EVENTS && record->hdr.info_type == FAN_EVENT_INFO_TYPE_DFID_NAME)
        hints->name_count += name_set_add(&hint->names, (char *)handle->f_handle + handle->handle_bytes);
}

/* Returns the event's size. An overflow is an event without a record. */
static size_t take_event(struct hints *hints, char *bytes)
{
    struct fanotify_event_metadata event;

    memcpy(&event, bytes, sizeof event); /* It is not aligned. */
    if (event.vers != FANOTIFY_METADATA_VERSION || event.event_len == event.metadata_len)
        hints->has_gap = true;
    else if (event.pid == getpid() && !(hints->takes_own_closes && event.mask & FAN_CLOSE_WRITE))
        hints->is_tested = hints->is_tested || event.mask & FAN_CLOSE_WRITE;
    else
        for (size_t at = event.metadata_len; at < event.event_len;) {
            struct fanotify_event_info_fid *record = (void *)(bytes + at);

            /* The event of a file also names its directory, which has not changed. */
            if (record->hdr.info_type == FAN_EVENT_INFO_TYPE_FID || event.mask & (NAME_EVENTS | FAN_ONDIR))
                take_record(hints, event.mask, record);
            at += record->hdr.len;
        }
    return event.event_len;
}

bool hints_read(struct hints *hints)
{
    static _Alignas(uint64_t) char bytes[64 * EVENT_SIZE_MAX];

    for (unsigned reads = 1; hints != NULL && !hints->has_gap; reads++) {
        const ssize_t size = read(hints->events, bytes, sizeof bytes);

        hints->has_gap = (size < 0 && errno != EAGAIN) || reads == READS_MAX ||
                         name_map_count(&hints->inodes) + hints->name_count > HINTS_MAX;
        for (ssize_t at = 0; at < size && !hints->has_gap;)
            at += (ssize_t)take_event(hints, bytes + at);
        if (size < (ssize_t)sizeof bytes - EVENT_SIZE_MAX)
            return hints->is_tested && !hints->has_gap;
    }
    return false;
}
