/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/trees/listing.h"

#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"

static int compare(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t));
}

/* Sockets and pipes hold no data, and systemd makes them while no service runs. */
static bool on_entry(const struct scan_entry *entry, void *data)
{
    struct listing *listing = data;
    const struct stat *st = &entry->st;
    _cleanup_(freep) char *parent =
        xstrndup(entry->path, (size_t)((strrchr(entry->path, '/') ?: entry->path) - entry->path));

    GROW(listing->items, listing->capacity, listing->count + 1);
    if (!S_ISSOCK(st->st_mode) && !S_ISFIFO(st->st_mode))
        listing->items[listing->count++] =
            (struct listed){scan_hash(entry->path), scan_hash(parent), listing_ns(st->st_mtim),
                            listing_ns(st->st_ctim), S_ISDIR(st->st_mode) ? -1 : st->st_size};
    listing->is_partial = listing->until_ms != 0 && now_ms() >= listing->until_ms;
    return !listing->is_partial;
}

int listing_make(struct listing *listing, int directory, struct err *err)
{
    struct scan_entry top = {.path = "."};

    if (fstat(directory, &top.st) < 0)
        return err_set(err, -EIO, "cannot read the directory: %s", strerror(errno));
    if (on_entry(&top, listing) && scan_walk(directory, on_entry, listing, err) < 0)
        return -EIO;
    qsort(listing->items, listing->count, sizeof *listing->items, compare);
    return 0;
}

void listing_done(struct listing *listing)
{
    free(listing->items);
}

static const struct listed *find(const struct listing *listing, uint64_t path)
{
    return listing->count > 0
               ? bsearch(&path, listing->items, listing->count, sizeof *listing->items, compare)
               : NULL;
}

int listing_update(struct listing *listing, int directory, const struct strlist *paths, struct err *err)
{
    _cleanup_(listing_done) struct listing fresh = {0};
    _cleanup_(freep) bool *is_outdated = xcalloc(listing->count + 1, sizeof *is_outdated);
    size_t kept = 0;

    for (size_t i = 0; i < paths->count; i++) {
        const struct listed *old = find(listing, scan_hash(paths->items[i]));

        if (old != NULL)
            is_outdated[old - listing->items] = true;
        if (scan_path(directory, paths->items[i], on_entry, &fresh, err) < 0)
            return -EIO;
    }
    for (size_t i = 0; i < listing->count; i++)
        if (!is_outdated[i])
            listing->items[kept++] = listing->items[i];
    if (fresh.count > 0)
        qsort(fresh.items, fresh.count, sizeof *fresh.items, compare);
    listing->count = kept + fresh.count;
    GROW(listing->items, listing->capacity, listing->count);
    for (size_t at = listing->count; fresh.count > 0;)
        listing->items[--at] =
            kept > 0 && compare(&listing->items[kept - 1], &fresh.items[fresh.count - 1]) > 0
                ? listing->items[--kept]
                : fresh.items[--fresh.count];
    return 0;
}

bool listing_is_wiped(const struct listing *before, const struct listing *now)
{
    size_t files = 0, remaining = 0;

    for (size_t i = 0; i < before->count; i++) {
        const struct listed *old = &before->items[i], *new = find(now, old->path);

        if (old->size < 0)
            continue;
        files++;
        remaining += new != NULL &&new->size >= old->size / 2;
    }
    return 4 * remaining < files;
}

/* Either time suffices: a program may set the mtime, and a later chown or relabeling sets the ctime. */
static bool is_by_unit(const struct listed *old, const struct listed *new, const struct uptime *uptime)
{
    return uptime != NULL && (new->mtime_ns == old->mtime_ns ||
                              (new->mtime_ns >= MIN(old->mtime_ns, uptime->from_ns) &&
                               new->mtime_ns <= uptime->at_most_until_ns) ||
                              ((new->ctime_ns >= uptime->from_ns || uptime->is_continuous) &&
                               new->ctime_ns <= uptime->surely_until_ns));
}

bool listing_shows_loss(const struct listing *before, const struct listing *now, const struct uptime *uptime,
                        bool allows_additions)
{
    _cleanup_(freep) bool *has_addition = xcalloc(now->count, sizeof *has_addition);

    for (size_t i = 0; i < now->count && allows_additions && uptime != NULL; i++) {
        const struct listed *new = &now->items[i], *parent = find(now, new->parent);

        if (parent != NULL && MIN(new->ctime_ns, parent->mtime_ns) > uptime->at_most_until_ns &&
            find(before, new->path) == NULL)
            has_addition[parent - now->items] = true;
    }
    for (size_t i = 0; i < before->count; i++) {
        const struct listed *old = &before->items[i], *new = find(now, old->path);

        if (new != NULL ? new->size == old->size && (new->size < 0 || new->mtime_ns == old->mtime_ns)
                        : now->is_partial)
            continue;
        if (new == NULL) {
            new = find(now, old->parent);
            old = find(before, old->parent);
        }
        if (old != NULL && new != NULL && !has_addition[new - now->items] && !is_by_unit(old, new, uptime))
            return true;
    }
    return false;
}
