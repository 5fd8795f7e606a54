/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/rounds/roster_copy.h"

#include <errno.h>
#include <fcntl.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "transfer/trees/local_copy.h"

struct pass {
    struct roster *roster;
    int data, copy;
    uint32_t *due; /* Indexes of items, in ascending order. */
    size_t due_count, due_capacity;
    struct copier *copier;
    uint64_t digest, copy_bytes; /* Of the due items in the shadow. */
    bool has_links;
    int result;
    struct err *err;
};

static void pass_done(struct pass *p)
{
    free(p->due);
}

static int visit_item(struct pass *p, int top, size_t index, scan_visitor *visit)
{
    char path[PATH_MAX];

    return scan_path(top, roster_path(p->roster, index, path), visit, p, p->err)
               ?: p->result ?: roster_step(p->roster);
}

static int visit_due(struct pass *p, int top, scan_visitor *visit)
{
    int r = 0;

    for (size_t i = 0; i < p->due_count && r == 0; i++)
        r = visit_item(p, top, p->due[i], visit);
    return r;
}

/* ---- what is due ---- */

static void add_copied(struct roster *roster, const char *path)
{
    struct item *item = roster_ensure(roster, path);

    item->flags |= ITEM_COPIED | (item->flags & ITEM_PRESENT ? 0 : ITEM_STALE);
}

/* The space of a vanished entry is free by the time of the check. */
static void count_replaced(struct pass *p, const struct scan_entry *entry)
{
    if (roster_ensure(p->roster, entry->path)->flags & ITEM_PRESENT)
        p->copy_bytes += scan_disk_bytes(&entry->st);
}

static bool on_unknown(const struct scan_entry *entry, void *data)
{
    struct pass *p = data;

    add_copied(p->roster, entry->path);
    count_replaced(p, entry);
    return roster_step(p->roster) == 0;
}

static bool on_searched(const struct scan_entry *entry, void *data)
{
    _cleanup_(closedirp) DIR *dir = directory_open_at(entry->directory, entry->name, O_NOFOLLOW);
    struct pass *p = data;
    char path[PATH_MAX + NAME_MAX], *name = stpcpy(stpcpy(path, entry->path), "/");

    DIRECTORY_FOREACH (found, dir) {
        (void)stpcpy(name, found->d_name);
        add_copied(p->roster, path);
    }
    if (errno != 0 && S_ISDIR(entry->st.st_mode))
        p->result = err_set(p->err, -EIO, "cannot read %.200s: %s", entry->path, strerror(errno));
    return true;
}

/* Only the shadow has the name of an entry that has vanished since the last round. Its directory is stale, at
 * the latest in the pause. */
static int name_vanished(struct pass *p)
{
    struct roster *roster = p->roster;
    bool lacks_name = false;
    int r = 0;

    for (size_t i = 0; i < roster->count; i++)
        lacks_name = lacks_name || (roster->items[i].name == 0 && roster->items[i].flags & ITEM_COPIED);
    for (size_t i = 0; i < roster->count && lacks_name && r == 0; i++)
        if (roster->items[i].name != 0 && roster->items[i].flags & ITEM_STALE)
            r = visit_item(p, p->copy, i, on_searched);
    return r;
}

static int explore_copy(struct pass *p)
{
    for (size_t i = 1; i < p->roster->count; i++)
        p->roster->items[i].flags &= ~ITEM_COPIED;
    return scan_walk(p->copy, on_unknown, p, p->err);
}

/* The copier must get all names of a file, to link them. */
static void select_items(struct pass *p)
{
    struct item *const items = p->roster->items, *const end = items + p->roster->count;
    struct stamps inodes = {0};

    for (struct item *item = items; item < end; item++) {
        if (!(item->flags & (ITEM_PRESENT | ITEM_COPIED)))
            item->flags &= ~(ITEM_STALE | ITEM_UNSURE);
        if (item->flags & ITEM_UNSURE)
            item->flags |= ITEM_STALE;
        if (item->flags & ITEM_STALE && item->flags & ITEM_LINKED)
            stamps_add(&inodes, item->inode);
    }
    stamps_sort(&inodes);
    for (struct item *item = end - 1; item > items; item--) {
        if (inodes.count > 0 && item->flags & ITEM_PRESENT && stamps_have(&inodes, item->inode))
            item->flags |= ITEM_STALE;
        if (item->flags & ITEM_STALE)
            items[item->parent].flags |= ITEM_STALE;
    }
    free(inodes.items);
    for (struct item *item = items; item < end; item++)
        if (item->flags & ITEM_STALE && item->name != 0) {
            item->flags |= ITEM_TOUCHED;
            GROW(p->due, p->due_capacity, p->due_count + 1);
            p->due[p->due_count++] = (uint32_t)(item - items);
        }
}

/* ---- the copy ---- */

static bool on_measured(const struct scan_entry *entry, void *data)
{
    struct pass *p = data;

    p->digest += streq(entry->path, ".") ? 0 : scan_entry_digest("", entry, true);
    count_replaced(p, entry);
    p->has_links = p->has_links || (!S_ISDIR(entry->st.st_mode) && entry->st.st_nlink > 1);
    return true;
}

static int measure(struct pass *p)
{
    p->digest = 0;
    return p->roster->knows_copy ? visit_due(p, p->copy, on_measured) : 0;
}

static int delete_vanished(struct pass *p)
{
    char path[PATH_MAX];
    int r = 0;

    for (size_t i = 0; i < p->due_count && r == 0; i++) {
        struct item *item = &p->roster->items[p->due[i]];

        if (item->flags & ITEM_PRESENT)
            continue;
        item->flags &= ~(ITEM_COPIED | ITEM_STALE | ITEM_UNSURE);
        r = local_copy_delete(p->copy, roster_path(p->roster, p->due[i], path), p->err)
                ?: roster_step(p->roster);
    }
    return r;
}

static bool on_source(const struct scan_entry *entry, void *data)
{
    struct pass *p = data;
    struct item *item = roster_ensure(p->roster, entry->path), *parent = &p->roster->items[item->parent];

    if (!(item->flags & ITEM_PRESENT) || (parent != item && parent->flags & ITEM_STALE) ||
        item->inode != entry->st.st_ino || !(item->flags & ITEM_DIRECTORY) != !S_ISDIR(entry->st.st_mode))
        return true;
    item->flags &= ~ITEM_STALE;
    item->flags |= ITEM_COPIED | (roster_stamp(item, &entry->st) != item->stamp ? ITEM_UNSURE : 0);
    p->result = local_copy_entry(p->copier, entry);
    return true;
}

/* The digest changes by the difference that the pass makes. So earlier damage stays visible. */
int roster_copy(struct roster *roster, int data, int copy, bool *has_links, struct err *err)
{
    _cleanup_(pass_done) struct pass p = {roster, data, copy, .err = err};
    const bool is_first = !roster->knows_copy && roster->until_ms == UINT64_MAX;
    int r = is_first ? explore_copy(&p) : name_vanished(&p);

    select_items(&p);
    r = r ?: measure(&p) ?: delete_vanished(&p);
    if (r < 0)
        return r;
    roster->copy_digest -= p.digest;
    p.copier = local_copy_begin(copy, roster->until_ms, is_first ? roster->disk_bytes : roster->stale_bytes,
                                p.copy_bytes, err);
    r = local_copy_end(p.copier, visit_due(&p, data, on_source)) ?: measure(&p);
    roster->copy_digest += p.digest;
    *has_links = *has_links || p.has_links;
    return r;
}
