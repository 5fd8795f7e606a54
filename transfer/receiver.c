/* SPDX-License-Identifier: Apache-2.0 */
/* The receiver of transfer.h. It trusts no order. */
#include <config.h>

#include "transfer/transfer.h"

#include <endian.h>
#include <fcntl.h>
#include <limits.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "transfer/orders.h"
#include "transfer/privileges.h"
#include "transfer/programs.h"
#include "transfer/rounds/slots.h"
#include "transfer/trees/local_copy.h"
#include "transfer/trees/path_list.h"

#define MEASURED_MAX (UINT64_C(1) << 50) /* No disk has it, and sums of it do not overflow. */

struct receiver {
    struct site *sites, *site;
    size_t count;
    const char *slot; /* NULL: this is a move. */
    int work, copy;
    uint64_t *digest; /* NULL: this is no listed round. It lacks the listed paths until they are complete. */
    struct strlist listed;
    uint64_t site_bytes, earlier_bytes; /* As measured: of the present site, and of all sites before it. */
};

static void receiver_done(struct receiver *r)
{
    closep(&r->work);
    closep(&r->copy);
    r->work = r->copy = -1;
    strlist_done(&r->listed);
}

static const struct strlist *listed_paths(const struct receiver *r)
{
    return r->digest != NULL || r->listed.count > 0 ? &r->listed : NULL;
}

static int disk_error(struct err *err)
{
    return err_set(err, -EIO, "cannot write its copy: %s", strerror(errno));
}

static int refuse_order(struct err *err)
{
    return err_set(err, -EPROTO, "the other machine has sent an invalid order");
}

/* Only a copy that has passed this check becomes SITE_COMPLETE. An unfinished copy is checked, too, when the
 * sender leaves it, so that a move fails before its units stop. */
static int check_copy(const struct receiver *r, struct err *err)
{
    if (r->copy < 0)
        return 0;
    return slots_check_copy(r->site, r->copy, err)
               ?: r->site->refuses_setuid ? privileges_check(r->copy, UINT64_MAX, err)
                                          : 0;
}

/* A mirror takes no slot that its sender has left unfinished. */
static int leave_copy(const struct receiver *r, struct err *err)
{
    return r->copy >= 0 && r->slot != NULL ? refuse_order(err) : check_copy(r, err);
}

static int open_copy(struct receiver *r, struct site *site, bool is_private, struct err *err)
{
    const char *name = r->slot ?: SITE_PARTIAL;

    if (leave_copy(r, err) < 0)
        return -EPERM;
    receiver_done(r);
    r->site = site;
    r->earlier_bytes = MIN(r->earlier_bytes + r->site_bytes, MEASURED_MAX);
    r->site_bytes = 0;
    r->work = site_open_target(site, is_private, err);
    if (r->work < 0)
        return r->work;
    if (renameat(r->work, SITE_COMPLETE, r->work, name) < 0 && errno != ENOENT)
        return disk_error(err);
    if (site->mirror_id != 0 && r->digest == NULL &&
        (r->slot != NULL || faccessat(r->work, name, F_OK, 0) < 0))
        slots_seed(site, r->work, name, NULL);
    if (mkdirat(r->work, name, 0700) < 0 && errno != EEXIST)
        return disk_error(err);
    r->copy = site_open_at(r->work, name);
    if (r->copy < 0)
        return disk_error(err);
    site_label_copy(site, r->copy);
    return site->mirror_id != 0 ? OPENED_FOR_MIRROR : OPENED_WITHOUT_MIRROR;
}

static int take_vouch(const struct receiver *r, bool is_vouched, struct err *err)
{
    const uint64_t generation = htobe64(slots_generation(r->site->mirror_id));

    r->site->is_vouched = is_vouched;
    return transfer_put(&generation, sizeof generation, err);
}

static int read_list(uint64_t size, struct strlist *ret, struct err *err)
{
    _cleanup_(freep) char *bytes = size <= PATH_LIST_SIZE_MAX ? xmalloc(size + 1) : NULL;

    if (bytes == NULL)
        return refuse_order(err);
    return transfer_get(bytes, size, err) ?: path_list_parse(bytes, size, ret) ? 0 : refuse_order(err);
}

static int take_list(struct receiver *r, uint64_t size, struct err *err)
{
    uint64_t sum = 0;
    const int result = read_list(size, &r->listed, err)
                           ?: scan_add_digest(r->copy, &r->listed, r->site->name, true, &sum, err);

    if (result < 0)
        return result;
    *r->digest -= sum;
    slots_seed(r->site, r->work, r->slot, &r->listed);
    return 0;
}

static int delete_listed(const struct receiver *r, uint64_t size, struct err *err)
{
    _cleanup_(strlist_done) struct strlist paths = {0};
    int result = read_list(size, &paths, err);

    for (size_t i = 0; i < paths.count && result == 0; i++)
        result = local_copy_delete(r->copy, paths.items[i], err);
    return result;
}

static int measure(struct receiver *r, uint64_t size, struct err *err)
{
    _cleanup_(scan_done) struct scan scan = {.only = listed_paths(r)};

    r->site_bytes = size = MIN(size, MEASURED_MAX);
    if (r->site->needs_both_slots)
        size += r->earlier_bytes + r->site_bytes;
    return local_copy_check_space(r->copy, size, &scan, err)
               ?: scan.count == 0 ? COPY_EMPTY
              : scan.has_links    ? COPY_HAS_LINKS
                                  : COPY_PLAIN;
}

/* The sender walks its tree meanwhile. */
static int compare_copy(const struct receiver *r, struct err *err)
{
    _cleanup_(scan_done) struct scan scan = {.sums_metadata = true};
    uint64_t metadata = 0;
    const int result = scan_tree(&scan, r->copy, err) ?: transfer_get(&metadata, sizeof metadata, err);

    return result ?: scan.metadata == be64toh(metadata);
}

/* A listed round would not restore any other file. */
static bool may_rename(const struct receiver *r, const char *target, const char *name)
{
    _cleanup_(freep) char *path = xasprintf("%.*s/%s", (int)(strrchr(target, '/') - target), target, name);

    return r->digest == NULL || strlist_sorted_has(&r->listed, path);
}

/* Returns whether the path has a file of this likeness. If the path does not exist, such a file of the same
 * directory gets it. Follows no link, and never leaves 'parent'. 'path' is the rest of 'target'. */
static bool rename_like(const struct receiver *r, const char *target, int parent, char *path, uint64_t wanted)
{
    const char *part = strsep(&path, "/");
    _cleanup_(closedirp) DIR *dir = streq(part, "..") ? NULL : directory_open_at(parent, part, O_NOFOLLOW);
    struct stat st;

    if (dir == NULL || path == NULL)
        return false;
    if (strchr(path, '/') != NULL)
        return rename_like(r, target, dirfd(dir), path, wanted);
    if (fstatat(dirfd(dir), path, &st, AT_SYMLINK_NOFOLLOW) == 0)
        return likeness(&st) == wanted;
    DIRECTORY_FOREACH (entry, dir)
        if (may_rename(r, target, entry->d_name) &&
            fstatat(dirfd(dir), entry->d_name, &st, AT_SYMLINK_NOFOLLOW) == 0 && S_ISREG(st.st_mode) &&
            likeness(&st) == wanted)
            return renameat(dirfd(dir), entry->d_name, dirfd(dir), path) == 0;
    return false;
}

static int complete(struct receiver *r, struct err *err)
{
    if (check_copy(r, err) < 0)
        return -EPERM;
    if (syncfs(r->copy) < 0 ||
        (r->slot == NULL && renameat(r->work, SITE_PARTIAL, r->work, SITE_COMPLETE) < 0) ||
        fsync(r->work) < 0)
        return disk_error(err);
    if (r->digest != NULL && scan_add_digest(r->copy, &r->listed, r->site->name, true, r->digest, err) < 0)
        return -EIO;
    r->site->is_complete = true;
    receiver_done(r);
    return 0;
}

/* Returns the answer. */
static int obey(struct receiver *r, uint64_t kind, uint64_t value, struct err *err)
{
    char path[PATH_MAX + 1] = "", rest[sizeof path];

    if (kind == ORDER_END)
        return leave_copy(r, err);
    if ((kind == ORDER_OPEN || kind == ORDER_OPEN_PRIVATE) && value < r->count)
        return open_copy(r, &r->sites[value], kind == ORDER_OPEN_PRIVATE, err);
    if (r->copy >= 0 && kind == ORDER_VOUCH)
        return take_vouch(r, value != 0, err);
    if (r->copy >= 0 && kind == ORDER_MEASURE)
        return measure(r, value, err);
    if (r->copy >= 0 && kind == ORDER_RSYNC && value < RSYNC_MODE_COUNT)
        return rsync_run(&(struct rsync_run){(enum rsync_mode)value, r->copy, STREAM, .list = -1}, err)
                   ?: (syncfs(r->copy) < 0 ? disk_error(err) : 0);
    if (r->copy >= 0 && kind == ORDER_RENAME)
        return transfer_get(path, PATH_MAX, err)
                   ?: rename_like(r, path, r->copy, memcpy(rest, path, sizeof path), value);
    if (r->copy >= 0 && kind == ORDER_LIST && r->digest != NULL)
        return take_list(r, value, err);
    if (r->copy >= 0 && kind == ORDER_LIST && r->slot == NULL)
        return read_list(value, &r->listed, err);
    if (r->copy >= 0 && kind == ORDER_COMPARE)
        return compare_copy(r, err);
    if (r->copy >= 0 && kind == ORDER_DELETE && r->digest != NULL)
        return delete_listed(r, value, err);
    if (r->copy >= 0 && kind == ORDER_COMPLETE)
        return complete(r, err);
    return refuse_order(err);
}

int transfer_receive_slot(struct site *sites, size_t count, const char *slot, const char *salt,
                          uint64_t *digest, struct err *err)
{
    _cleanup_(receiver_done) struct receiver receiver = {
        .sites = sites, .count = count, .slot = slot, .work = -1, .copy = -1, .digest = digest};
    struct order next = {0};
    int r = transfer_put(salt, SALT_LENGTH, err);

    while (r >= 0) {
        r = transfer_get(&next, sizeof next, err);
        if (r >= 0)
            r = obey(&receiver, be64toh(next.kind), be64toh(next.value), err);
        if (r >= 0)
            r = transfer_put(&(uint8_t){(uint8_t)r}, 1, err);
        if (r >= 0 && be64toh(next.kind) == ORDER_END)
            return 0;
    }
    return site_blame(receiver.site, r, err);
}

int transfer_receive(struct site *sites, size_t count, struct err *err)
{
    char boot_id[SCAN_SALT_SIZE];

    return scan_read_boot_id(boot_id, err) ?: transfer_receive_slot(sites, count, NULL, boot_id, NULL, err);
}
