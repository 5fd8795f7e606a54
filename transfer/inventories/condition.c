/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/inventories/condition.h"

#include <fcntl.h>
#include <inttypes.h>
#include <sys/param.h>
#include <time.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "protocol/move_task.h"
#include "transfer/inventories/watcher.h"
#include "transfer/rounds/slots.h"
#include "transfer/trees/state_tree.h"
#include "units/local_state/watch.h"

#define COUNTER_BITS  32
#define COUNTER_EPOCH 1700000000

static struct inventories lock_site(const struct site *site, bool creates)
{
    _cleanup_(freep) char *key = state_watch_key(site->name);

    return inventories_lock(key, creates);
}

static int refuse(struct err *err)
{
    return err_set(err, -ESTALE,
                   "the data has gone back or vanished while no unit ran, so the mirror keeps its copy: put "
                   "the right data back, or stop the unit and use move --mirror");
}

/* ---- generations ---- */

static uint64_t first_generation(void)
{
    char machine_id[64];

    (void)file_read_head("/etc/machine-id", machine_id, sizeof machine_id);
    return (scan_hash(machine_id) << COUNTER_BITS) & TASK_NUMBER_MAX;
}

static uint64_t if_own(uint64_t generation)
{
    return generation >> COUNTER_BITS == first_generation() >> COUNTER_BITS ? generation : 0;
}

/* The clock carries the count across a time in which this host was not the home, and had no inventory. */
uint64_t condition_next_generation(uint64_t generation)
{
    const time_t seconds = time(NULL) - COUNTER_EPOCH;
    const uint64_t by_clock = first_generation() + (uint64_t)MIN(MAX(seconds, 1), INT32_MAX),
                   by_count = if_own(generation + 1);

    return MAX(by_clock, by_count);
}

int condition_check_generation(const struct site *sites, size_t count, uint64_t of_copy, uint64_t *ret,
                               struct err *err)
{
    uint64_t own = 0;

    for (size_t i = 0; i < count; i++) {
        _cleanup_(inventories_done) struct inventories all = lock_site(&sites[i], false);
        _cleanup_(inventory_done) struct inventory inventory = inventory_open(&all, sites[i].mirror_id, NULL);

        own = MAX(own, if_own(inventory.header.generation));
    }
    if (ret != NULL)
        *ret = own;
    if (if_own(of_copy) <= own)
        return 0;
    for (size_t i = 0; i < count; i++) {
        _cleanup_(inventories_done) struct inventories all = lock_site(&sites[i], true);
        _cleanup_(inventory_done) struct inventory inventory = inventory_open(&all, sites[i].mirror_id, NULL);

        inventory.header.is_behind = true;
        inventory.header.generation = of_copy;
        (void)inventory_save(&inventory, NULL);
    }
    return refuse(err);
}

/* ---- rounds and moves ---- */

/* Without a generation, it takes no inventory. */
int condition_record(struct site *site, uint64_t generation, const struct inventory_shadow *shadow,
                     struct err *err)
{
    _cleanup_(inventories_done) struct inventories all = lock_site(site, generation != 0);
    _cleanup_(inventory_done) struct inventory inventory = inventory_open(&all, site->mirror_id, site);
    const int r = inventory_judge(&inventory, err);

    if (r != 0)
        return r < 0 ? r : refuse(err);
    inventory.header.generation = generation;
    if (generation != 0 && (shadow != NULL ? inventory_take_shadow(&inventory, shadow, err)
                                           : inventory_take(&inventory, err)) < 0)
        return -EIO;
    site->is_vouched = !inventory.header.is_doubtful;
    return 0;
}

int condition_check(struct site *site, struct err *err)
{
    return site->mirror_id != 0 ? condition_record(site, 0, NULL, err) : 0;
}

void condition_reset(const struct site *site)
{
    _cleanup_(inventories_done) struct inventories all = lock_site(site, false);
    _cleanup_(freep) char *id = xasprintf("%" PRIu64, site->mirror_id);

    (void)unlinkat(all.directory, id, 0);
}

static bool lacks_watcher(const struct site *site)
{
    _cleanup_(inventories_done) struct inventories all = lock_site(site, true);
    _cleanup_(inventory_done) struct inventory inventory = inventory_open(&all, site->mirror_id, NULL);

    return all.watch == WATCH_NONE && !inventory.header.is_sealed;
}

void condition_watch(const struct site *site)
{
    _cleanup_(freep) char *key = state_watch_key(site->name);

    if (lacks_watcher(site))
        watcher_start(key);
}

/* Without a listing, the inventory accepts any data. */
static void accept_data(const struct inventories *all, uint64_t id, const struct site *site)
{
    _cleanup_(inventory_done) struct inventory inventory = inventory_open(all, id, site);

    inventory.header.generation = condition_next_generation(inventory.header.generation);
    inventory.header.is_sealed = inventory.header.is_doubtful = false;
    if (inventory.data >= 0 && inventory_take(&inventory, NULL) == 0)
        return;
    inventory.header.is_older = inventory.header.is_behind = false;
    (void)file_replace(all->directory, inventory.id, &inventory.header, sizeof inventory.header, 0600);
}

int condition_replace_data(int (*task)(struct site *, struct err *), struct site *site, bool is_mirrored,
                           struct err *err)
{
    _cleanup_(inventories_done) struct inventories all = lock_site(site, is_mirrored);
    _cleanup_(freep) char *own = xasprintf("%" PRIu64, site->mirror_id);
    const int r = task(site, err);

    if (is_mirrored && !strlist_has(&all.ids, own))
        strlist_add(&all.ids, own);
    for (size_t i = 0; i < all.ids.count && r == 0; i++)
        accept_data(&all, strtoull(all.ids.items[i], NULL, 10), site);
    return r;
}

/* An inventory accepts all that was deleted while a unit ran. Only the shadow shows what the mirror has. */
static bool was_wiped(const struct site *site, uint64_t mirror_id, int data)
{
    _cleanup_(closep) int work = site_find_work(site, mirror_id), shadow = site_open_at(work, SITE_SHADOW);
    _cleanup_(listing_done) struct listing before = {0}, now = {0};

    if (shadow < 0)
        return !site_has_entries(data, ".");
    return listing_make(&before, shadow, NULL) < 0 || (data >= 0 && listing_make(&now, data, NULL) < 0) ||
           listing_is_wiped(&before, &now);
}

/* Returns 1 if the present data has what the mirror has. Otherwise, the mirror will refuse further rounds. */
static int judge_mirror(const struct inventories *all, uint64_t id, const struct site *site, struct err *err)
{
    _cleanup_(inventory_done) struct inventory inventory = inventory_open(all, id, site);

    if (inventory_judge(&inventory, NULL) != 0)
        return 0;
    if (!was_wiped(site, id, inventory.data))
        return 1;
    inventory.header.is_behind = true;
    return inventory_save(&inventory, err);
}

int condition_restore_data(int (*task)(struct site *, struct err *), struct site *site, struct err *err)
{
    _cleanup_(inventories_done) struct inventories all = lock_site(site, false);
    _cleanup_(strlist_done) struct strlist spare = {0};
    int r;

    for (size_t i = 0; i < all.ids.count; i++) {
        r = judge_mirror(&all, strtoull(all.ids.items[i], NULL, 10), site, err);
        if (r < 0)
            return r;
        if (r > 0)
            strlist_add(&spare, all.ids.items[i]);
    }
    r = task(site, err);
    for (size_t i = 0; i < spare.count && r == 0; i++)
        accept_data(&all, strtoull(spare.items[i], NULL, 10), site);
    return r;
}

static void forget(int root, const char *key, const char *id)
{
    _cleanup_(inventories_done) struct inventories all = inventories_lock(key, false);

    if (all.ids.count > (size_t)(unlinkat(all.directory, id, 0) == 0))
        return;
    if (all.watch == WATCH_RUNNING)
        watcher_kill(key);
    (void)state_tree_delete_at(root, key, NULL);
}

/* The mirror may have had directories that its units no longer name. */
void condition_forget(uint64_t mirror_id)
{
    _cleanup_(closedirp) DIR *root = opendir(STATE_INVENTORIES);
    _cleanup_(freep) char *id = xasprintf("%" PRIu64, mirror_id);

    DIRECTORY_FOREACH (entry, root)
        forget(dirfd(root), entry->d_name, id);
}

/* ---- the leader's queries ---- */

/* The file has no name, and changes no time. A full disk has lost no data. */
static bool is_usable(int data)
{
    _cleanup_(closedirp) DIR *dir = directory_open_at(data, ".", 0);
    _cleanup_(closep) int file = openat(data, ".", O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);

    return (file >= 0 || errno == EOPNOTSUPP || errno == ENOSPC || errno == EDQUOT) && dir != NULL &&
           (directory_next(dir) != NULL || errno == 0);
}

static int examine(struct site *site, struct err *err)
{
    _cleanup_(closep) int data = -1;
    struct stat st;
    int r;

    if (site_find_data(site, err) < 0)
        return site_is_volume(site) ? -EIO : DATA_UNUSABLE;
    data = site_open_at(site->parent, site->data);
    if (data == -ENOENT && site->is_required)
        return DATA_MISSING;
    if (data == -ENOTDIR && fstatat(site->parent, site->data, &st, 0) == 0 && S_ISDIR(st.st_mode))
        return err_set(err, -ELOOP, "it is a link, which fleet cannot mirror");
    if (data != -ENOENT && (data < 0 || !is_usable(data)))
        return DATA_UNUSABLE;
    r = condition_check(site, err);
    return r == -ESTALE ? DATA_OLDER : r < 0 ? DATA_UNUSABLE : DATA_SOUND;
}

int condition_examine(struct site *sites, size_t count, uint64_t generation, struct err *err)
{
    int worst = condition_check_generation(sites, count, generation, NULL, err) < 0 ? DATA_OLDER : DATA_SOUND;

    for (size_t i = 0; i < count; i++) {
        const int r = examine(&sites[i], err);

        if (r < 0)
            return site_blame(&sites[i], r, err);
        worst = MAX(worst, r);
    }
    return worst;
}

/* Podman sets the times of a volume's top directory, so that one is left out. */
int condition_digest(const struct site *sites, size_t count, uint64_t *ret, struct err *err)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < count; i++) {
        _cleanup_(closep) int data = site_open_at(sites[i].parent, sites[i].data);

        if (data < 0 && data != -ENOENT)
            return site_blame(&sites[i], err_set(err, data, "cannot open it: %s", strerror(-data)), err);
        if (data >= 0 && scan_add_digest(data, NULL, sites[i].name, false, &sum, err) < 0)
            return site_blame(&sites[i], -EIO, err);
    }
    *ret = sum % TASK_NUMBER_MAX + MOVE_DIGEST_EMPTY;
    return 0;
}
