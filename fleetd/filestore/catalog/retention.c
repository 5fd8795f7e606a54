/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which files the store keeps. */
#include <config.h>

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/size.h"
#include "fleetd/filestore/catalog/state.h"
#include "fleetd/filestore/catalog/uses.h"
#include "raftstore/registry/feature_level.h"

/* A machine that runs a new file also has it among the files of its units, and perhaps in Podman's storage.
 */
#define NEW_FILE_COPIES 2u

struct total {
    uint64_t bytes;
    size_t count;
};

static void total_add(struct total *total, uint64_t size)
{
    total->bytes += size;
    total->count++;
}

static void on_use(const struct file_use *use, void *data)
{
    struct catalog *catalog = data;
    struct catalog_file *file = catalog_get(catalog, &use->id, catalog->scanned_ms);

    if (use->rank > file->rank)
        file->rank = use->rank;
    if (use->wall_ms > file->used_wall_ms)
        file->used_wall_ms = use->wall_ms;
}

static void scan(struct catalog *catalog, const struct catalog_view *view, uint64_t age_ms)
{
    const uint64_t version = registry_version(view->registry);

    if (!catalog->scanned)
        catalog->awaited_until_ms = view->now_ms + CATALOG_AWAIT_MS;
    else if (version == catalog->scanned_version || view->now_ms - catalog->scanned_ms < age_ms)
        return;
    catalog->scanned = true;
    catalog->scanned_version = version;
    catalog->scanned_ms = view->now_ms;
    for (struct catalog_file *file = catalog->files; file != NULL; file = file->hh.next) {
        file->rank = RANK_UNUSED;
        file->used_wall_ms = 0;
    }
    file_uses_visit(view->registry, on_use, catalog);
}

/* Such a file is kept whatever the limit is. */
static bool is_protected(const struct catalog_file *file, uint64_t now_ms)
{
    return file->rank == RANK_NEEDED || file->pinned_until != 0 || now_ms < file->held_until_ms;
}

static int compare_dearest_first(const void *left, const void *right)
{
    const struct catalog_file *a = *(struct catalog_file *const *)left;
    const struct catalog_file *b = *(struct catalog_file *const *)right;

    if (a->rank != b->rank)
        return a->rank > b->rank ? -1 : 1;
    if (a->used_wall_ms != b->used_wall_ms)
        return a->used_wall_ms > b->used_wall_ms ? -1 : 1;
    return strcmp(a->id.name, b->id.name);
}

/* What does not yield to a disk. */
struct load {
    uint64_t used_bytes; /* Of revisions. */
    uint64_t new_bytes;  /* Of uploads. */
};

/* How much history the host may keep. History makes no way for an upload or a claim that would not fit even
 * without it. */
static uint64_t history_budget(const struct store_space *space, struct load load)
{
    const uint64_t rest = space->capacity - MIN(load.used_bytes, space->capacity);
    uint64_t budget = rest - MIN(space->headroom, rest);

    if (load.new_bytes <= rest)
        budget -= MIN(load.new_bytes * (1 + NEW_FILE_COPIES), budget);
    if (space->claimed <= rest)
        budget -= MIN(space->claimed, budget);
    return budget;
}

/* Those of 'hosts' that have no space for this much history. */
static uint64_t find_crowded(const struct catalog *catalog, uint64_t hosts, struct load load, uint64_t bytes)
{
    uint64_t crowded = 0;

    for (; hosts != 0; hosts &= hosts - 1) {
        const unsigned place = (unsigned)__builtin_ctzll(hosts);

        if (bytes > history_budget(&catalog->hosts[place].space, load))
            crowded |= host_bit(place);
    }
    return crowded;
}

static bool is_within_limit(const struct catalog *catalog, struct total total)
{
    return total.bytes <= catalog->limit && total.count <= CATALOG_FILES_MAX;
}

/* Keeps the dearest of these files, as far as they fit beside 'total', of which uploads have 'new_bytes'. A
 * rollback needs its files on a majority of the voters, so no single disk decides for the cluster. Below the
 * feature level, no event could tell of a drop, so no disk counts. */
static void keep_old(struct catalog *catalog, const struct catalog_view *view, struct catalog_file **old,
                     size_t count, struct total total, uint64_t new_bytes)
{
    const struct catalog_roles roles = catalog_roles(catalog, view);
    const uint64_t hosts = registry_level(view->registry) >= FEATURE_LEVEL_DROPS ? roles.keepers : 0;
    struct load load = {total.bytes - new_bytes, new_bytes};
    struct total all = total;
    uint64_t all_history = 0, history = 0;

    for (size_t i = 0; i < count; i++) {
        total_add(&all, old[i]->id.size);
        if (rank_yields_to_disk(old[i]->rank))
            all_history += old[i]->id.size;
        else
            load.used_bytes += old[i]->id.size;
    }
    if (count > 0 && (!is_within_limit(catalog, all) || find_crowded(catalog, hosts, load, all_history) != 0))
        qsort((void *)old, count, sizeof(struct catalog_file *), compare_dearest_first);
    for (size_t i = 0; i < count; i++) {
        total_add(&total, old[i]->id.size);
        if (rank_yields_to_disk(old[i]->rank)) {
            history += old[i]->id.size;
            old[i]->crowded = find_crowded(catalog, hosts, load, history);
        }
        old[i]->kept =
            is_within_limit(catalog, total) && majority_has_space(old[i], roles.voters, roles.voter_count);
    }
}

void catalog_decide(struct catalog *catalog, const struct catalog_view *view, uint64_t age_ms)
{
    struct catalog_file **old, *file, *next;
    struct total total = {0};
    size_t old_count = 0;
    uint64_t new_bytes = 0;

    catalog->limit = registry_setting_number(view->registry, SETTING_FILE_STORE_SIZE);
    scan(catalog, view, age_ms);
    old = (struct catalog_file **)xcalloc(HASH_COUNT(catalog->files), sizeof(struct catalog_file *));
    HASH_ITER (hh, catalog->files, file, next) {
        file->kept = is_protected(file, view->now_ms);
        file->crowded = 0;
        if (file->kept && file->rank == RANK_UNUSED)
            new_bytes += file->id.size;
        if (file->kept || file->rank != RANK_UNUSED)
            file->wanted_ms = view->now_ms;
        if (file->kept)
            total_add(&total, file->id.size);
        else if (file_is_old(file) && file->holders != 0)
            old[old_count++] = file;
        else if (file->rank == RANK_UNUSED && (file->holders | file->fetchers) == 0)
            catalog_forget(catalog, file);
    }
    keep_old(catalog, view, old, old_count, total, new_bytes);
    free((void *)old);
}

void catalog_visit(struct catalog *catalog, const struct catalog_view *view,
                   void (*visit)(const struct file_id *id, bool needed, void *data), void *data)
{
    catalog_decide(catalog, view, 0);
    for (const struct catalog_file *file = catalog->files; file != NULL; file = file->hh.next)
        if (file->kept)
            visit(&file->id, is_protected(file, view->now_ms), data);
}

/* ---- what clients want ---- */

/* What the next catalog_decide() will say of a file that has just become protected. */
static void keep_everywhere(struct catalog_file *file)
{
    file->kept = true;
    file->crowded = 0;
}

static int check_space(const struct catalog *catalog, const struct file_id *ids, size_t count,
                       uint64_t now_ms, struct err *err)
{
    _cleanup_(freep) char *added_text = NULL, *taken_text = NULL, *limit_text = NULL;
    struct total taken = {0}, added = {0};

    for (size_t i = 0; i < count; i++) {
        const struct catalog_file *file = catalog_find(catalog, &ids[i]);

        if (file == NULL || !is_protected(file, now_ms))
            total_add(&added, ids[i].size);
    }
    if (added.count == 0)
        return 0;
    for (const struct catalog_file *file = catalog->files; file != NULL; file = file->hh.next)
        if (is_protected(file, now_ms))
            total_add(&taken, file->id.size);
    if (taken.count + added.count > CATALOG_FILES_MAX)
        return err_set(err, -ENOSPC,
                       "the file store is full: it has %zu files in use, %zu more are to be added, and the "
                       "limit is %u; pack small files into an image, or destroy units",
                       taken.count, added.count, CATALOG_FILES_MAX);
    if (taken.bytes + added.bytes <= catalog->limit)
        return 0;
    added_text = size_format(added.bytes);
    taken_text = size_format(taken.bytes);
    limit_text = settings_format(SETTING_FILE_STORE_SIZE, catalog->limit);
    return err_set(err, -ENOSPC,
                   "the file store is full: the new files need %s, current and last healthy revisions and "
                   "other uploads take %s, and file_store_size is %s; raise it (fleetctl set "
                   "file_store_size=SIZE), or destroy units",
                   added_text, taken_text, limit_text);
}

int catalog_reserve(struct catalog *catalog, const struct catalog_view *view, const struct file_id *ids,
                    size_t count, bool dry_run, struct err *err)
{
    int r;

    catalog_decide(catalog, view, UINT64_MAX);
    r = check_space(catalog, ids, count, view->now_ms, NULL);
    if (r < 0) { /* Units may have been destroyed since the last scan. */
        catalog_decide(catalog, view, 0);
        r = check_space(catalog, ids, count, view->now_ms, err);
    }
    if (r < 0 || dry_run)
        return r;
    for (size_t i = 0; i < count; i++) {
        struct catalog_file *file = catalog_get(catalog, &ids[i], view->now_ms);

        file->held_until_ms = view->now_ms + CATALOG_HOLD_MS;
        keep_everywhere(file);
        file->failures = 0; /* A client waits, so the retries are not slowed down. */
        if (file->retry_ms > view->now_ms + 1000)
            file->retry_ms = 0;
    }
    catalog->changed = true;
    return 0;
}

bool catalog_is_reserved(const struct catalog *catalog, const struct file_id *id, uint64_t now_ms)
{
    const struct catalog_file *file = catalog_find(catalog, id);

    return file != NULL && now_ms < file->held_until_ms;
}

void catalog_pin(struct catalog *catalog, const struct file_id *id)
{
    struct catalog_file *file = catalog_find(catalog, id);

    if (file == NULL)
        return;
    file->pinned_until = catalog->reviews + 1;
    file->held_until_ms = 0;
    keep_everywhere(file);
    catalog->changed = true;
}
