/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/transfer.h"

#include <endian.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/times.h"
#include "transfer/inventories/condition.h"
#include "transfer/orders.h"
#include "transfer/programs.h"
#include "transfer/rounds/shadow.h"
#include "transfer/trees/path_list.h"

#define PASSES_MAX      3u
#define SHORT_PASS_MS   1000u     /* A further pass would not shorten the downtime. */
#define COMPARE_RATE    400000u   /* Bytes per ms, assumed after a short pass. */
#define COMPARE_MARGIN  4u        /* Each change slows a comparison, and a database makes many at its stop. */
#define RENAME_SIZE_MIN (4 << 20) /* A smaller file is not worth a round trip. */
#define BATCH_SIZE      (1u << 20)   /* Of the paths for one rsync, which needs ten times as much memory. */
#define LISTED_BYTES    (128u << 10) /* rsync reads this much in the time that it spends on a listed path. */

void transfer_publish(const struct transfer_progress *progress)
{
    (void)!pwrite(STDOUT_FILENO, progress, sizeof *progress, 0);
}

int transfer_put(const void *bytes, size_t size, struct err *err)
{
    return file_write_all(STREAM, bytes, size) < 0 ? err_set(err, -EPIPE, STREAM_ENDED) : 0;
}

int transfer_get(void *bytes, size_t size, struct err *err)
{
    return file_read_all(STREAM, bytes, size) != (ssize_t)size ? err_set(err, -EPIPE, STREAM_ENDED) : 0;
}

struct sender {
    const struct site *sites, *site;
    size_t count;
    uint64_t generation; /* Big-endian, from ORDER_VOUCH. */
    int data, list;
    char path[PATH_MAX]; /* For ORDER_RENAME. */
    const char *paths;   /* For ORDER_LIST and ORDER_DELETE. */
    const char *slot;    /* NULL: this is a move. */
    char stamps_path[80];
    char overwrite_path[96];   /* This file beside the stamps tells later passes to use RSYNC_OVERWRITE. */
    uint64_t whole_rate;       /* In bytes per ms, of the pass that has sent everything; 0: unknown. */
    char salt[SCAN_SALT_SIZE]; /* The target's boot id, because it may have lost writes in an earlier boot. */
    struct transfer_progress progress;
    uint64_t rsync_bytes;                  /* What rsync will have counted at the end of the pass. */
    uint64_t counted_bytes, earlier_bytes; /* What it has counted until now, and before its present run. */
    bool has_all_modes;                    /* The receiver is known to be newer than version 3.1. */
    bool is_lean; /* One rsync must see all names of a file, so this is only for a tree without hard links. */
};

typedef int sender_pass(struct sender *s, struct err *err);

/* rsync counts holes, too. So its number only gives the share that is done. */
static void on_progress(uint64_t bytes, void *data)
{
    struct sender *s = data;
    double share;

    s->counted_bytes = s->earlier_bytes + bytes;
    share = s->counted_bytes < s->rsync_bytes ? (double)s->counted_bytes / (double)s->rsync_bytes : 1;
    s->progress.done_bytes = (uint64_t)(share * (double)s->progress.total_bytes);
    transfer_publish(&s->progress);
}

static int put_order(enum order_kind kind, uint64_t value, struct err *err)
{
    return transfer_put(&(struct order){htobe64(kind), htobe64(value)}, sizeof(struct order), err);
}

static int get_answer(struct err *err)
{
    uint8_t answer = 0;

    return transfer_get(&answer, sizeof answer, err) ?: answer;
}

/* Returns the answer. */
static int order(struct sender *s, enum order_kind kind, uint64_t value, struct err *err)
{
    int r = put_order(kind, value, err);

    if (r >= 0 && kind == ORDER_RENAME)
        r = transfer_put(s->path, sizeof s->path, err);
    if (r >= 0 && (kind == ORDER_LIST || kind == ORDER_DELETE))
        r = transfer_put(s->paths, value, err);
    if (r >= 0 && kind == ORDER_RSYNC)
        r = rsync_run(&(struct rsync_run){(enum rsync_mode)value, s->data, STREAM, s->list, on_progress, s},
                      err);
    if (r >= 0 && kind == ORDER_VOUCH)
        r = transfer_get(&s->generation, sizeof s->generation, err);
    return r < 0 ? r : get_answer(err);
}

/* Without stamps, all files count as changed. */
static int find_changes(struct sender *s, struct scan *scan, struct err *err)
{
    if (scan->only == NULL)
        scan->copied = stamps_read(s->stamps_path);
    if (scan_tree(scan, s->data, err) < 0)
        return -EIO;
    s->progress.pass++;
    s->progress.total_bytes = scan->changed_data_bytes;
    s->rsync_bytes = scan->changed_bytes;
    s->earlier_bytes = 0;
    s->is_lean = s->has_all_modes && scan->count >= SHADOW_LARGE_COUNT && !scan->has_links;
    on_progress(0, s);
    return 0;
}

/* Sorts out the files whose content the receiver seems to have, such as the logs that a database recycles. */
static int follow_renames(struct sender *s, const struct strbuf *changed, struct strbuf *alike,
                          struct strbuf *others, struct err *err)
{
    for (size_t at = 0, size; at < changed->size; at += size) {
        struct stat st;
        int r = 0;

        size = (size_t)snprintf(s->path, sizeof s->path, "%s", changed->text + at) + 1;
        if (fstatat(s->data, s->path, &st, AT_SYMLINK_NOFOLLOW) == 0 && st.st_size >= RENAME_SIZE_MIN)
            r = order(s, ORDER_RENAME, likeness(&st), err);
        if (r < 0)
            return r;
        strbuf_add_bytes(r > 0 ? alike : others, s->path, size);
    }
    return 0;
}

static int send_files(struct sender *s, const struct strbuf *paths, enum rsync_mode mode, struct err *err)
{
    int r = 0;

    for (size_t at = 0, size; at < paths->size && r >= 0; at += size) {
        size = paths->size - at;
        if (s->is_lean && size > BATCH_SIZE)
            size = BATCH_SIZE + strlen(paths->text + at + BATCH_SIZE) + 1;
        if (ftruncate(s->list, 0) < 0 || pwrite(s->list, paths->text + at, size, 0) != (ssize_t)size ||
            lseek(s->list, 0, SEEK_SET) < 0)
            return err_set(err, -EIO, "cannot list its files: %s", strerror(errno));
        r = order(s, ORDER_RSYNC, mode, err);
        s->earlier_bytes = s->counted_bytes;
    }
    return r;
}

/* Sends the backlog without 'except', whose paths are in the same order. */
static int send_list(struct sender *s, enum order_kind kind, const struct strbuf *except, struct err *err)
{
    _cleanup_(strbuf_done) struct strbuf paths = {0};

    for (size_t i = 0, at = 0; i < s->site->backlog->count; i++) {
        const char *path = s->site->backlog->items[i];

        if (at < except->size && streq(except->text + at, path))
            at += strlen(path) + 1;
        else
            strbuf_add_bytes(&paths, path, strlen(path) + 1);
    }
    s->paths = paths.text;
    return order(s, kind, paths.size, err);
}

/* Whether this is a last pass in which rsync needs to see only the changes. */
static bool is_small_rest(const struct sender *s, const struct scan *scan)
{
    return scan->is_last && s->is_lean && scan->changed_count <= scan->count / 4 &&
           scan->changed.size <= BATCH_SIZE;
}

static int prune(struct sender *s, const struct scan *scan, struct err *err)
{
    if (scan->only != NULL)
        return send_list(s, ORDER_DELETE, &scan->changed, err);
    if (is_small_rest(s, scan))
        return send_files(s, &scan->changed_directories, RSYNC_PRUNE_LISTED, err);
    return order(s, ORDER_RSYNC, s->is_lean ? RSYNC_PRUNE_LEAN : RSYNC_PRUNE, err);
}

/* Also learns whether it is quicker to compare files or to send them. */
static int send_changes(struct sender *s, const struct scan *scan, struct err *err)
{
    _cleanup_(strbuf_done) struct strbuf alike = {0}, others = {0};
    const bool is_fast = access(s->overwrite_path, F_OK) == 0;
    enum rsync_mode mode;
    uint64_t begin_ms, ms;
    int copy_kind, r = follow_renames(s, &scan->changed, &alike, &others, err);

    if (r >= 0)
        r = prune(s, scan, err);
    r = copy_kind = r < 0 ? r
                          : order(s, ORDER_MEASURE,
                                  is_small_rest(s, scan) ? scan->changed_data_bytes : scan->disk_bytes, err);
    mode = copy_kind == COPY_HAS_LINKS ? RSYNC_REPLACE : scan->has_holes ? RSYNC_PATCH_SPARSE : RSYNC_PATCH;
    begin_ms = now_ms();
    if (r >= 0)
        r = send_files(s, &others, mode == RSYNC_PATCH && is_fast ? RSYNC_OVERWRITE : mode, err);
    if (r >= 0)
        r = send_files(s, &alike, mode, err);
    ms = now_ms() - begin_ms + 1;
    if (copy_kind == COPY_EMPTY)
        s->whole_rate = scan->disk_bytes / ms;
    else if ((ms > SHORT_PASS_MS ? scan->changed_bytes / ms : COMPARE_RATE) < s->whole_rate * COMPARE_MARGIN)
        (void)mknod(s->overwrite_path, S_IFREG | 0600, 0);
    return r;
}

/* Whether it is quicker to read the whole tree than to give rsync a list, as it is without stamps. */
static bool prefers_checksums(const struct sender *s, const struct scan *scan)
{
    return s->is_lean && scan->changed_count > scan->count / 4 &&
           MAX(scan->changed_bytes, scan->disk_bytes) / LISTED_BYTES < scan->changed_count;
}

/* Makes the copy equal, if it has all changed files. */
static int complete_tree(struct sender *s, struct err *err)
{
    return order(s, ORDER_RSYNC, s->is_lean ? RSYNC_TREE_LEAN : RSYNC_TREE, err);
}

/* 'is_final': the copy must be equal afterwards. It may release the scan's paths. */
static int send_tree(struct sender *s, struct scan *scan, bool is_final, struct err *err)
{
    const bool reads_all = prefers_checksums(s, scan);
    int r = reads_all ? order(s, ORDER_MEASURE, scan->disk_bytes, err) : 0;

    if (reads_all && r >= 0 && r != COPY_HAS_LINKS) {
        strbuf_done(&scan->changed);
        return order(s, ORDER_RSYNC, RSYNC_PRUNE_LEAN, err) ?: order(s, ORDER_RSYNC, RSYNC_CHECKSUMS, err);
    }
    if (r >= 0)
        r = send_changes(s, scan, err);
    return r < 0 || !is_final ? r : complete_tree(s, err);
}

static int send_pass(struct sender *s, struct err *err)
{
    _cleanup_(scan_done) struct scan scan = {.salt = s->salt};
    _cleanup_(freep) char *probe = xasprintf(".fleet-move-%s", strrchr(s->stamps_path, '/') + 1);
    int r = find_changes(s, &scan, err);
    const bool is_armed = r >= 0 && scan_arm(s->site->parent, probe);

    if (r >= 0)
        r = send_tree(s, &scan, false, err);
    if (r >= 0 && is_armed)
        stamps_write(s->stamps_path, &scan.stamps);
    return r;
}

static int send_passes(struct sender *s, struct err *err)
{
    uint64_t begin_ms;
    int r;

    do {
        begin_ms = now_ms();
        r = send_pass(s, err);
    } while (r >= 0 && s->progress.pass < PASSES_MAX && now_ms() - begin_ms > SHORT_PASS_MS);
    return r < 0 ? r : site_check_other_writers(s->site, s->data, 0, err);
}

/* A writer that has ended by now shows in the scan. 'ret_metadata' may be NULL. */
static int check_unchanged(const struct sender *s, const struct scan *before, uint64_t *ret_metadata,
                           struct err *err)
{
    _cleanup_(scan_done) struct scan after = {.salt = s->salt, .sums_metadata = ret_metadata != NULL};
    const int r = site_check_writers(s->data, &before->inodes, err) ?: scan_tree(&after, s->data, err);

    if (ret_metadata != NULL)
        *ret_metadata = after.metadata;
    if (r >= 0 && after.digest != before->digest)
        return err_set(err, -EBUSY,
                       "it has changed although the unit was stopped: end the process that writes there");
    return r;
}

/* Returns whether the copy is equal afterwards. The stamps are only a hint for that: an earlier pass may have
 * missed a renamed directory. So both hosts walk their trees, at the same time. */
static int send_small_rest(struct sender *s, const struct scan *scan, struct err *err)
{
    uint64_t metadata = 0;
    int r;

    s->paths = scan->changed.text;
    if (scan->changed.size > 0)
        r = order(s, ORDER_LIST, scan->changed.size, err) ?: send_changes(s, scan, err);
    else
        r = prune(s, scan, err) ?: order(s, ORDER_RSYNC, RSYNC_TOP, err);
    if (r >= 0)
        r = put_order(ORDER_COMPARE, 0, err) ?: check_unchanged(s, scan, &metadata, err);
    if (r >= 0)
        r = transfer_put(&(uint64_t){htobe64(metadata)}, sizeof metadata, err);
    return r < 0 ? r : get_answer(err);
}

static int send_rest(struct sender *s, struct scan *scan, struct err *err)
{
    int r;

    if (is_small_rest(s, scan)) {
        r = send_small_rest(s, scan, err);
        if (r != 0)
            return r;
        r = complete_tree(s, err);
    } else {
        r = scan->changed.size > 0 ? send_tree(s, scan, true, err) : complete_tree(s, err);
    }
    return r < 0 ? r : check_unchanged(s, scan, NULL, err);
}

static int send_last_pass(struct sender *s, struct err *err)
{
    _cleanup_(scan_done) struct scan scan = {.salt = s->salt, .is_last = true};
    int r = find_changes(s, &scan, err) ?: send_rest(s, &scan, err);

    if (r >= 0)
        r = order(s, ORDER_COMPLETE, 0, err);
    if (r >= 0)
        (void)unlink(s->stamps_path);
    return r;
}

/* Only this process writes to a shadow, so it needs no second scan, and no sync. */
static int send_shadow(struct sender *s, struct err *err)
{
    _cleanup_(scan_done) struct scan scan = {.salt = s->salt};
    int r = find_changes(s, &scan, err);

    if (r >= 0)
        r = send_tree(s, &scan, true, err);
    if (r >= 0)
        r = order(s, ORDER_COMPLETE, 0, err);
    if (r >= 0)
        stamps_write(s->stamps_path, &scan.stamps);
    return r;
}

/* The stamps of the slot stay true. rsync sends the top directory with any entry below it. */
static int send_backlog(struct sender *s, struct err *err)
{
    _cleanup_(scan_done) struct scan scan = {.salt = s->salt, .only = s->site->backlog};
    int r = find_changes(s, &scan, err);

    if (r >= 0)
        r = send_list(s, ORDER_LIST, &(struct strbuf){0}, err);
    if (r >= 0)
        r = send_changes(s, &scan, err);
    if (r >= 0 && scan.changed.size == 0 && scan.only->count > 0)
        r = order(s, ORDER_RSYNC, RSYNC_TOP, err);
    return r < 0 ? r : order(s, ORDER_COMPLETE, 0, err);
}

static int send_site(struct sender *s, struct site *site, size_t index, sender_pass *send, struct err *err)
{
    _cleanup_(closep) int data = s->slot == NULL        ? site_open_source(site, err)
                                 : site->shadow != NULL ? site_open_at(*site->shadow, ".")
                                                        : -ENOENT;
    int r;

    if (s->slot == NULL && (data >= 0 || data == -ENOENT) && condition_check(site, err) < 0)
        return -ESTALE;
    if (data < 0)
        return data == -ENOENT ? 0 : data;
    s->site = site;
    s->data = data;
    s->progress.pass = s->whole_rate = 0;
    (void)snprintf(s->stamps_path, sizeof s->stamps_path, MOVES_DIRECTORY "/%" PRIu64 ".%s%s%zu",
                   site->move_id, s->slot ?: "", s->slot != NULL ? "." : "", index);
    (void)snprintf(s->overwrite_path, sizeof s->overwrite_path, "%s.overwrite", s->stamps_path);
    r = order(s, site->is_private ? ORDER_OPEN_PRIVATE : ORDER_OPEN, index, err);
    s->has_all_modes = r > OPENED_BY_VERSION_3_1;
    if (r == OPENED_FOR_MIRROR)
        r = order(s, ORDER_VOUCH, site->is_vouched, err);
    if (r >= 0 && s->slot == NULL && site->mirror_id != 0)
        r = condition_check_generation(s->sites, s->count, be64toh(s->generation), NULL, err);
    return r < 0 ? r : site->backlog != NULL ? send_backlog(s, err) : send(s, err);
}

static int send_sites(struct site *sites, size_t count, const char *slot, sender_pass *send, char *ret_salt,
                      struct err *err)
{
    _cleanup_(closep) int list = memfd_create("changed", MFD_CLOEXEC);
    struct sender s = {.sites = sites, .count = count, .list = list, .slot = slot};
    int r = list < 0 ? -errno : transfer_get(s.salt, SALT_LENGTH, err);

    if (ret_salt != NULL)
        memcpy(ret_salt, s.salt, sizeof s.salt);
    for (size_t i = 0; i < count && r >= 0; i++) {
        r = send_site(&s, &sites[i], i, send, err);
        if (r < 0)
            site_blame(&sites[i], r, err);
    }
    return r < 0 ? r : order(&s, ORDER_END, 0, err);
}

int transfer_send(struct site *sites, size_t count, bool is_last, struct err *err)
{
    if (is_last)
        site_note_last_pass(&sites[0]);
    return send_sites(sites, count, NULL, is_last ? send_last_pass : send_passes, NULL, err);
}

int transfer_send_shadows(struct site *sites, size_t count, const char *slot,
                          char ret_salt[static SCAN_SALT_SIZE], struct err *err)
{
    return send_sites(sites, count, slot, send_shadow, ret_salt, err);
}
