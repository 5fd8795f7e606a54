/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/rounds/roster.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>
#include <sys/random.h>
#include <time.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"

#define STEPS_PER_CHECK 256u
#define FILE_MAGIC      UINT64_C(0x726f737465720001)

/* ---- items ---- */

/* The finalizer of SplitMix64. A cryptographic hash would cost half as much as the walk itself. */
static uint64_t mix(uint64_t x)
{
    x = (x ^ x >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    x = (x ^ x >> 27) * UINT64_C(0x94d049bb133111eb);
    return x ^ x >> 31;
}

static uint64_t hash(uint64_t seed, const void *bytes, size_t size)
{
    uint64_t sum = seed, word;

    for (; size >= sizeof word; size -= sizeof word, bytes = (const char *)bytes + sizeof word) {
        memcpy(&word, bytes, sizeof word);
        sum = mix(sum ^ word) + seed;
    }
    word = 0;
    memcpy(&word, bytes, size);
    return mix(sum ^ word);
}

uint64_t roster_stamp(const struct item *item, const struct stat *st)
{
    const uint64_t facts[] = {st->st_dev, st->st_ino, st->st_size, st->st_ctim.tv_sec, st->st_ctim.tv_nsec};

    return hash(item->key, facts, sizeof facts);
}

static uint32_t *bucket_of(const struct roster *roster, uint64_t key)
{
    for (uint64_t at = key;; at++) {
        uint32_t *bucket = &roster->buckets[at & (roster->bucket_count - 1)];

        if (*bucket == 0 || roster->items[*bucket - 1].key == key)
            return bucket;
    }
}

static void reserve_item(struct roster *roster)
{
    GROW(roster->items, roster->capacity, roster->count + 1);
    if (2 * roster->count < roster->bucket_count)
        return;
    while (2 * roster->count >= roster->bucket_count)
        roster->bucket_count = MAX(2 * roster->bucket_count, 64);
    free(roster->buckets);
    roster->buckets = xcalloc(roster->bucket_count, sizeof *roster->buckets);
    for (size_t i = 0; i < roster->count; i++)
        *bucket_of(roster, roster->items[i].key) = (uint32_t)i + 1;
}

struct item *roster_ensure(struct roster *roster, const char *path)
{
    const uint64_t key = hash(roster->seed, path, strlen(path));
    const char *slash = strrchr(path, '/'), *name = slash != NULL ? slash + 1 : path;
    struct item *item;
    uint32_t *bucket;

    reserve_item(roster);
    bucket = bucket_of(roster, key);
    if (*bucket == 0) {
        roster->items[roster->count++] = (struct item){.key = key};
        *bucket = (uint32_t)roster->count;
    }
    item = &roster->items[*bucket - 1];
    if (item->name != 0)
        return item;
    item->parent =
        slash != NULL ? *bucket_of(roster, hash(roster->seed, path, (size_t)(slash - path))) - 1 : 0;
    assert(item->parent < *bucket && roster->names.size < UINT32_MAX);
    item->name = (uint32_t)roster->names.size;
    strbuf_add_bytes(&roster->names, name, strlen(name) + 1);
    return item;
}

/* Returns the end. A walk refuses a directory whose entries might not fit. */
static char *write_path(const struct roster *roster, size_t index, char *path)
{
    char *name = index != 0 ? stpcpy(write_path(roster, roster->items[index].parent, path), "/") : path;

    assert(name - path < PATH_MAX - NAME_MAX);
    return stpcpy(name, roster->names.text + roster->items[index].name);
}

char *roster_path(const struct roster *roster, size_t index, char path[static PATH_MAX])
{
    (void)write_path(roster, index, path);
    return path;
}

uint64_t roster_digest(const struct roster *roster)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < roster->count; i++)
        sum += roster->items[i].flags & ITEM_PRESENT ? roster->items[i].stamp : 0;
    return sum;
}

size_t roster_count(const struct roster *roster, unsigned flags)
{
    size_t count = 0;

    for (size_t i = 0; i < roster->count; i++)
        count += (roster->items[i].flags & flags) != 0;
    return count;
}

void roster_doubt_slices(struct roster *roster, uint64_t first, uint64_t end)
{
    for (struct item *item = roster->items; item < roster->items + roster->count && first < end; item++)
        if (item->key % ROSTER_SLICES >= first && item->key % ROSTER_SLICES < end)
            item->flags |= ITEM_STALE;
}

void roster_forget_copy(struct roster *roster)
{
    roster->knows_copy = false;
    roster_doubt_slices(roster, 0, ROSTER_SLICES);
}

/* ---- the file: its magic, the seed and the shadow's digest, and then each key with its stamp ---- */

/* Version 3.1 keeps its stamps under the same name. So each version voids the file of the other one. */
int roster_load(struct roster *roster, const char *path, struct err *err)
{
    const struct stamps file = path != NULL ? stamps_read(path) : (struct stamps){0};
    _cleanup_(freep) uint64_t *words = file.items;

    *roster = (struct roster){.until_ms = UINT64_MAX};
    strbuf_add_bytes(&roster->names, "", 1);
    if (file.count < 3 || words[0] != FILE_MAGIC)
        return getentropy(&roster->seed, sizeof roster->seed) < 0
                   ? err_set(err, -EIO, "cannot read a random number")
                   : 0;
    roster->seed = words[1];
    roster->knows_copy = true;
    roster->copy_digest = words[2];
    GROW(roster->items, roster->capacity, file.count / 2);
    for (size_t at = 3; at + 1 < file.count; at += 2)
        roster->items[roster->count++] = (struct item){words[at], words[at + 1], .flags = ITEM_COPIED};
    return 0;
}

void roster_save(const struct roster *roster, const char *path)
{
    _cleanup_(freep) uint64_t *words = xcalloc(2 * roster->count + 3, sizeof *words);
    size_t count = 0;

    words[count++] = FILE_MAGIC;
    words[count++] = roster->seed;
    words[count++] = roster->copy_digest;
    for (const struct item *item = roster->items; item < roster->items + roster->count; item++)
        if (item->flags & ITEM_PRESENT) {
            words[count++] = item->key;
            words[count++] = item->flags & ITEM_UNSURE ? 0 : item->stamp;
        }
    stamps_write(path, &(struct stamps){words, .count = count});
}

void roster_done(struct roster *roster)
{
    free(roster->items);
    free(roster->buckets);
    strbuf_done(&roster->names);
    hints_free(roster->hints);
    *roster = (struct roster){0};
}

/* ---- looks at the data ---- */

struct look {
    struct roster *roster;
    int result;
    struct err *err;
};

int roster_step(struct roster *roster)
{
    if (++roster->steps % STEPS_PER_CHECK != 0)
        return 0;
    (void)hints_read(roster->hints);
    return now_ms() < roster->until_ms ? 0 : -ETIME;
}

static bool on_entry(const struct scan_entry *entry, void *data)
{
    struct look *look = data;
    struct roster *roster = look->roster;
    struct item *item = roster_ensure(roster, entry->path);
    const struct stat *st = &entry->st;
    const uint64_t stamp = roster_stamp(item, st), bytes = scan_disk_bytes(st);
    const time_t now = time(NULL); /* The clock may have been set back. */

    item->flags &= ~(ITEM_DIRECTORY | ITEM_LINKED);
    item->flags |= ITEM_PRESENT | (S_ISDIR(st->st_mode) ? ITEM_DIRECTORY
                                   : st->st_nlink > 1   ? ITEM_LINKED
                                                        : 0);
    if (stamp != item->stamp || !(item->flags & ITEM_COPIED))
        item->flags |= ITEM_STALE;
    if (scan_is_recent(st, MIN(now, roster->synced_at)))
        item->flags |= ITEM_UNSURE;
    item->stamp = stamp;
    item->inode = st->st_ino;
    roster->disk_bytes += bytes;
    roster->stale_bytes += item->flags & ITEM_STALE ? bytes : 0;
    look->result = roster_step(roster);
    return look->result == 0;
}

static bool on_tree(const struct scan_entry *entry, void *data)
{
    struct look *look = data;

    if (on_entry(entry, look) && S_ISDIR(entry->st.st_mode) &&
        scan_walk_below(entry, on_entry, look, look->err) < 0)
        look->result = -EIO;
    return true;
}

static int visit(struct roster *roster, int data, const char *path, scan_visitor *visitor, struct err *err)
{
    struct look look = {roster, 0, err};

    return scan_path(data, path, visitor, &look, err) ?: look.result;
}

static void mark_vanished(struct roster *roster)
{
    for (struct item *item = roster->items; item < roster->items + roster->count; item++) {
        if (~roster->items[item->parent].flags & (ITEM_PRESENT | ITEM_DIRECTORY))
            item->flags &= ~ITEM_PRESENT;
        if ((item->flags & (ITEM_PRESENT | ITEM_COPIED)) == ITEM_COPIED)
            item->flags |= ITEM_STALE;
    }
}

int roster_walk(struct roster *roster, int data, struct err *err)
{
    int r;

    for (size_t i = 0; i < roster->count; i++)
        roster->items[i].flags &= ~(ITEM_PRESENT | ITEM_RENAMED);
    roster->disk_bytes = roster->stale_bytes = 0;
    r = visit(roster, data, ".", on_tree, err);
    mark_vanished(roster);
    return r;
}

static void take_hint(struct roster *roster, size_t index, const struct hint *hint)
{
    char above[PATH_MAX];

    if (hint->is_written)
        roster->items[index].flags |= ITEM_UNSURE;
    if (!(roster->items[index].flags & ITEM_DIRECTORY))
        return;
    NAME_SET_FOREACH (entry, &hint->names) {
        _cleanup_(freep) char *path = xasprintf("%s/%s", roster_path(roster, index, above), entry->name);

        roster_ensure(roster, path)->flags |= ITEM_RENAMED;
    }
}

/* Returns whether the item needs a visit. Its directory must have had its turn. */
static bool apply_hints(struct roster *roster, size_t index)
{
    const struct hint *hint = hints_find(roster->hints, roster->items[index].inode);
    const bool is_in_renamed = roster->items[roster->items[index].parent].flags & ITEM_RENAMED;

    if (hint != NULL && roster->items[index].flags & ITEM_PRESENT)
        take_hint(roster, index, hint);
    if (is_in_renamed)
        roster->items[index].flags |= ITEM_RENAMED;
    if (!(roster->items[index].flags & ITEM_RENAMED) &&
        !(roster->items[index].flags & ITEM_PRESENT &&
          (hint != NULL || roster->items[index].flags & (ITEM_STALE | ITEM_UNSURE))))
        return false;
    roster->items[index].flags &= ~ITEM_PRESENT;
    return !is_in_renamed;
}

int roster_look(struct roster *roster, int data, struct err *err)
{
    _cleanup_(freep) size_t *due = NULL;
    size_t count = 0, capacity = 0;
    char path[PATH_MAX];
    int r = 0;

    if (!hints_read(roster->hints))
        return roster_walk(roster, data, err);
    for (size_t i = 0; i < roster->count; i++)
        if (apply_hints(roster, i)) {
            GROW(due, capacity, count + 1);
            due[count++] = i;
        }
    for (size_t i = 0; i < count && r == 0; i++)
        r = visit(roster, data, roster_path(roster, due[i], path),
                  roster->items[due[i]].flags & ITEM_RENAMED ? on_tree : on_entry, err);
    mark_vanished(roster);
    return r;
}
