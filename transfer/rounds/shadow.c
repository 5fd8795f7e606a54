/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/rounds/shadow.h"

#include <fcntl.h>
#include <time.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/size.h"
#include "base/times.h"
#include "transfer/rounds/freeze.h"
#include "transfer/rounds/roster_copy.h"
#include "transfer/trees/path_list.h"
#include "transfer/users.h"
#include "units/local_state/rules.h"

#define PROBE           "probe" /* Beside the copy, for scan_arm(). */
#define PASSES_MAX      3u
#define SHORT_PASS_MS   3000u /* A longer pass leaves so much for the pause that another one pays. */
#define BYTES_PER_ENTRY 8192u /* Comparing this takes about as long as two looks at an entry. */

struct update {
    struct shadow *shadows;
    size_t count;
    uint64_t pause_max_ms;
};

static int blame(const struct shadow *shadow, int code, struct err *err)
{
    _cleanup_(freep) char *what = state_describe_data(shadow->name);

    return code >= 0 || code == -ETIME ? code : err_prefix(err, code, "the local copy of %s", what);
}

/* ---- while the units run ---- */

/* Hints must begin before the walk. So a tree that turns out to be large is walked twice. */
static int survey(struct shadow *shadow, struct err *err)
{
    struct roster *roster = &shadow->roster;
    const bool is_large = roster->count >= SHADOW_LARGE_COUNT;
    int r;

    hints_free(roster->hints);
    roster->hints = is_large ? hints_begin(shadow->data) : NULL;
    roster->synced_at = time(NULL);
    for (size_t i = 0; i < roster->count; i++)
        if (roster->items[i].flags & ITEM_UNSURE)
            roster->items[i].flags = (roster->items[i].flags & ~ITEM_UNSURE) | ITEM_STALE;
    r = roster_walk(roster, shadow->data, err);
    return r == 0 && !is_large && roster->count >= SHADOW_LARGE_COUNT ? survey(shadow, err) : r;
}

int shadows_survey(struct shadow *shadows, size_t count, uint64_t *ret_digest, struct err *err)
{
    *ret_digest = 0;
    for (struct shadow *shadow = shadows; shadow < shadows + count; shadow++) {
        if (roster_load(&shadow->roster, shadow->roster_path, err) < 0 || survey(shadow, err) < 0)
            return blame(shadow, -EIO, err);
        *ret_digest += roster_digest(&shadow->roster);
    }
    return 0;
}

static void arm(struct shadow *shadow)
{
    _cleanup_(closep) int parent = openat(shadow->copy, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct stat data, copy;

    /* A backup may copy a mount. The probe cannot test its events. */
    if (fstat(shadow->data, &data) < 0 || fstat(shadow->copy, &copy) < 0 || data.st_dev != copy.st_dev) {
        (void)syncfs(shadow->data);
        hints_free(TAKE_PTR(shadow->roster.hints));
    }
    (void)unlinkat(parent, PROBE, 0);
    if (scan_arm(parent, PROBE))
        return;
    shadow->roster.synced_at = 0;
    hints_free(TAKE_PTR(shadow->roster.hints));
    roster_forget_copy(&shadow->roster);
}

static int copy(struct shadow *shadow, struct err *err)
{
    return roster_copy(&shadow->roster, shadow->data, shadow->copy, &shadow->is_unlisted, err);
}

static int copy_running(const struct update *u, struct err *err)
{
    bool is_ready = false;
    int r = 0;

    for (unsigned pass = 0; pass < PASSES_MAX && !is_ready && r == 0; pass++) {
        uint64_t copy_ms = 0;

        for (struct shadow *shadow = u->shadows; shadow < u->shadows + u->count && r == 0; shadow++) {
            uint64_t begin_ms;

            r = pass > 0 ? survey(shadow, err) : 0;
            arm(shadow);
            begin_ms = now_ms();
            r = blame(shadow, r ?: copy(shadow, err), err);
            copy_ms += now_ms() - begin_ms;
        }
        is_ready = true;
        for (size_t i = 0; i < u->count; i++)
            if (u->shadows[i].roster.hints != NULL)
                is_ready = is_ready && copy_ms < SHORT_PASS_MS && hints_read(u->shadows[i].roster.hints);
    }
    return r;
}

static void on_held(uint64_t inode, void *data)
{
    const struct update *u = data;

    for (size_t i = 0; i < u->count; i++)
        hints_add(u->shadows[i].roster.hints, inode);
}

/* 'groups' is as in users_list_held(). If they hold more files than the data has, a walk is quicker. */
static void hint_at_held_files(struct update *u, const struct strlist *groups)
{
    size_t entries = 0;

    for (size_t i = 0; i < u->count; i++)
        entries += hints_read(u->shadows[i].roster.hints) ? u->shadows[i].roster.count : 0;
    if (entries > 0 && users_list_held(groups, entries, on_held, u))
        return;
    for (size_t i = 0; i < u->count; i++)
        hints_free(TAKE_PTR(u->shadows[i].roster.hints));
}

/* ---- the pause ---- */

static int refuse_pause(const struct update *u, uint64_t bytes, struct err *err)
{
    _cleanup_(freep) char *time = duration_format(u->pause_max_ms), *size = size_format(bytes);
    const struct shadow *largest = NULL; /* Of those without hints. */
    size_t walked = 0;

    for (struct shadow *shadow = u->shadows; shadow < u->shadows + u->count; shadow++) {
        if (hints_read(shadow->roster.hints))
            continue;
        walked += shadow->roster.count;
        if (largest == NULL || shadow->roster.count > largest->roster.count)
            largest = shadow;
    }
    if (largest != NULL && walked > bytes / BYTES_PER_ENTRY && walked >= SHADOW_LARGE_COUNT)
        return err_set(
            err, -ETIME,
            "its units would pause for more than %s, to examine all %zu files, because the kernel has "
            "not listed the changes: %s",
            time, walked, hints_remedy(largest->data));
    return err_set(err, -ETIME,
                   "its units would pause for more than %s, to compare %s of changed files: put the data on "
                   "XFS or btrfs, or let the program replicate it",
                   time, size);
}

/* A process outside the units may write, too. The second look finds that. */
static int copy_frozen(struct update *u, const struct freeze *freeze, struct err *err)
{
    const uint64_t until_ms = freeze->begin_ms + u->pause_max_ms;
    struct shadow *const end = u->shadows + u->count;
    uint64_t bytes = 0;
    size_t stale = 0;
    int r = 0;

    hint_at_held_files(u, &freeze->groups);
    for (struct shadow *shadow = u->shadows; shadow < end && r == 0; shadow++) {
        bytes += shadow->roster.stale_bytes;
        shadow->roster.until_ms = until_ms;
        r = blame(shadow, roster_look(&shadow->roster, shadow->data, err) ?: copy(shadow, err), err);
    }
    for (struct shadow *shadow = u->shadows; shadow < end && r == 0; shadow++) {
        shadow->roster.until_ms = UINT64_MAX;
        r = blame(shadow, roster_look(&shadow->roster, shadow->data, err), err);
        stale += roster_count(&shadow->roster, ITEM_STALE);
    }
    if (r == -ETIME || (r >= 0 && !freeze_holds(freeze) && now_ms() >= until_ms))
        return refuse_pause(u, bytes, err);
    if (r >= 0 && (stale > 0 || !freeze_holds(freeze)))
        return err_set(err, -EBUSY,
                       "the data has changed although its units were paused: end the process that writes "
                       "there, or tie its unit by MachineOf=");
    return r;
}

/* An entry that cannot be read ends the walk, and so changes the digest. */
static uint64_t digest_of_copy(const struct shadow *shadow)
{
    uint64_t sum = 0;

    (void)scan_add_digest(shadow->copy, NULL, "", true, &sum, NULL);
    return sum;
}

int shadows_update(struct shadow *shadows, size_t count, const struct strlist *units, uint64_t pause_max_ms,
                   struct shadow_result *ret, struct err *err)
{
    struct update u = {shadows, count, pause_max_ms};
    struct freeze freeze = {0};
    uint64_t digest = 0;
    size_t unsure = 0;
    int r = copy_running(&u, err);

    if (r < 0)
        return r;
    for (size_t i = 0; i < count; i++)
        hints_include_opens(shadows[i].roster.hints);
    hint_at_held_files(&u, NULL);
    r = freeze_begin(&freeze, units, pause_max_ms, err) ?: copy_frozen(&u, &freeze, err);
    ret->pause_ms = freeze_end(&freeze);
    for (struct shadow *shadow = shadows; shadow < shadows + count && r == 0; shadow++) {
        digest += roster_digest(&shadow->roster);
        unsure += roster_count(&shadow->roster, ITEM_UNSURE);
        if (shadow->roster.knows_copy || shadow->roster_path == NULL)
            continue;
        shadow->roster.copy_digest = digest_of_copy(shadow);
        shadow->roster.knows_copy = shadow->is_unlisted = true;
    }
    ret->digest = unsure > 0 ? 0 : digest;
    return r;
}

int shadows_finish(struct shadow *shadows, size_t count, uint64_t max_ms, struct err *err)
{
    struct update u = {shadows, count, max_ms};
    struct freeze freeze = {0};
    int r;

    for (size_t i = 0; i < count; i++)
        hints_include_opens(shadows[i].roster.hints);
    r = freeze_begin(&freeze, &(struct strlist){0}, max_ms, err) ?: copy_frozen(&u, &freeze, err);
    (void)freeze_end(&freeze);
    return r;
}

/* A saved roster has only entries that the copy has, and trusts each stamp that is not unsure. */
int shadows_approach(struct shadow *shadows, size_t count, struct err *err)
{
    const int r = copy_running(&(struct update){shadows, count, 0}, err);

    for (struct shadow *shadow = shadows; shadow < shadows + count && r == 0; shadow++)
        for (struct item *item = shadow->roster.items; item < shadow->roster.items + shadow->roster.count;
             item++) {
            if (!(item->flags & ITEM_COPIED))
                item->flags &= ~ITEM_PRESENT;
            if (item->flags & ITEM_STALE)
                item->flags |= ITEM_UNSURE;
        }
    return r;
}

bool shadow_verify(struct shadow *shadow)
{
    if (!shadow->roster.knows_copy || shadow->roster.copy_digest != digest_of_copy(shadow))
        roster_forget_copy(&shadow->roster);
    return shadow->roster.knows_copy;
}

bool shadow_list_changes(const struct shadow *shadow, struct strbuf *paths)
{
    const struct roster *roster = &shadow->roster;
    char path[PATH_MAX];

    for (size_t i = 0; i < roster->count && !shadow->is_unlisted && paths->size <= PATH_LIST_SIZE_MAX; i++)
        if (roster->items[i].flags & ITEM_TOUCHED)
            strbuf_add_bytes(paths, path, strlen(roster_path(roster, i, path)) + 1);
    return !shadow->is_unlisted && paths->size <= PATH_LIST_SIZE_MAX;
}
