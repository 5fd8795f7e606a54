/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/rounds/slots.h"

#include <fcntl.h>
#include <glob.h>
#include <inttypes.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <syslog.h>
#include <time.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/disk_space.h"
#include "base/file.h"
#include "base/times.h"
#include "protocol/move_task.h"
#include "transfer/inventories/condition.h"
#include "transfer/trees/local_copy.h"
#include "transfer/trees/state_tree.h"
#include "units/local_state/rules.h"

#define RECORD_NAME   ".fleet-mirror-%" PRIu64
#define RECORD_FORMAT "slot=%u sites=%" PRIx64 " time=%" PRIu64 "\n"
#define RECORD_REST   "generation=%" PRIu64 " digests=%" PRIx64 ",%" PRIx64 "\n" /* Not in version 3.1. */
#define NOTE_PATH     MOVES_DIRECTORY "/%" PRIu64 ".note"
#define FULL_PATH     MOVES_DIRECTORY "/%" PRIu64 ".full"  /* It exists while slots_lack_space() holds. */
#define CEDED_PATH    MOVES_DIRECTORY "/%" PRIu64 ".ceded" /* When a copy has yielded; a commit removes it. */

/* Idle rounds spend at most this share of a processor on looking for damage. */
#define VERIFY_SHARE 5000u
/* Each listed round pays for this much of a search's processor time. */
#define VERIFY_MS_PER_ROUND 100u
#define LISTED_ROUNDS_MAX   30u

struct record {
    unsigned slot;
    uint64_t sites; /* The sum of slots_site_key() for the sites that the slot has. */
    uint64_t wall_ms, generation, digests[2];
};

const char *slots_name(unsigned slot)
{
    return slot == 0 ? "0" : "1";
}

static int fail(struct err *err)
{
    return err_set(err, -EIO, "cannot write its mirror: %s", strerror(errno));
}

/* ---- the record and the note ---- */

static bool record_read(uint64_t id, struct record *ret)
{
    _cleanup_(freep) char *path = xasprintf(STATE_ROOT RECORD_NAME, id);
    char text[256];

    *ret = (struct record){0};
    if (file_read_head(path, text, sizeof text) <= 0)
        return false;
    /* NOLINTNEXTLINE(cert-err34-c): only this program writes the file. */
    return sscanf(text, RECORD_FORMAT RECORD_REST, &ret->slot, &ret->sites, &ret->wall_ms, &ret->generation,
                  &ret->digests[0], &ret->digests[1]) >= 3 &&
           ret->slot <= 1;
}

static int record_write(uint64_t id, const struct record *record, struct err *err)
{
    _cleanup_(freep) char *name = xasprintf(RECORD_NAME, id),
                          *text = xasprintf(RECORD_FORMAT RECORD_REST, record->slot, record->sites,
                                            record->wall_ms, record->generation, record->digests[0],
                                            record->digests[1]);
    _cleanup_(closep) int directory = open(STATE_ROOT, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    errno = -file_replace(directory, name, text, strlen(text), 0600);
    return errno != 0 ? fail(err) : 0;
}

/* No slot is complete afterwards, not even after a power cut. */
static int record_remove(uint64_t id, struct err *err)
{
    _cleanup_(freep) char *name = xasprintf(RECORD_NAME, id), *note = xasprintf(NOTE_PATH, id);
    _cleanup_(closep) int directory = open(STATE_ROOT, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    (void)unlink(note);
    return (unlinkat(directory, name, 0) == 0 ? fsync(directory) < 0 : errno != ENOENT) ? fail(err) : 0;
}

uint64_t slots_generation(uint64_t id)
{
    struct record record;

    return record_read(id, &record) ? record.generation : 0;
}

int slots_write_note(const struct slots *slots, struct err *err)
{
    _cleanup_(freep) char *name = xasprintf(NOTE_PATH, slots->id);
    _cleanup_(closep) int directory = open(MOVES_DIRECTORY, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    errno = -file_replace(directory, strrchr(name, '/') + 1, &slots->note, sizeof slots->note, 0600);
    return errno != 0 ? fail(err) : 0;
}

static void note_read(struct slots *slots)
{
    _cleanup_(freep) char *path = xasprintf(NOTE_PATH, slots->id);
    _cleanup_(closep) int fd = open(path, O_RDONLY | O_CLOEXEC);

    if (file_read_all(fd, &slots->note, sizeof slots->note) <
        (ssize_t)offsetof(struct slots_note, spare_moment_ms))
        slots->note = (struct slots_note){0};
}

/* ---- the slots of a site ---- */

uint64_t slots_site_key(const struct site *site)
{
    return scan_hash(site->name) + site->is_private;
}

int slots_open_copy(const struct site *site, uint64_t id, const char *name)
{
    _cleanup_(closep) int work = site_find_work(site, id);

    return site_open_at(work, name);
}

static uint64_t sum_sites(const struct site *sites, size_t count, uint64_t id, unsigned slot)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < count; i++) {
        _cleanup_(closep) int fd = slots_open_copy(&sites[i], id, slots_name(slot));

        sum += fd >= 0 ? slots_site_key(&sites[i]) : 0;
    }
    return sum;
}

/* The work directory goes with its last entry. */
static int delete_site(const struct site *site, uint64_t id, struct err *err)
{
    _cleanup_(closep) int work = site_find_work(site, id);
    _cleanup_(freep) char *name = work >= 0 ? site_work_name(site, id) : NULL;

    if (work < 0)
        return 0;
    if (state_tree_delete_at(work, "0", err) < 0 || state_tree_delete_at(work, "1", err) < 0 ||
        state_tree_delete_at(work, SITE_SHADOW, err) < 0)
        return site_blame(site, -EIO, err);
    (void)unlinkat(site->parent, name, AT_REMOVEDIR);
    return 0;
}

/* A state directory gets another place when its unit gains or loses DynamicUser=. */
static int delete_other_place(const struct site *site, uint64_t id, struct err *err)
{
    _cleanup_(site_done) struct site other = {.parent = -1};

    return site_find_other_place(site, &other, err) ?: delete_site(&other, id, err);
}

int slots_open(struct slots *slots, struct site *sites, size_t count, struct err *err)
{
    struct record record;

    *slots = (struct slots){.id = sites[0].mirror_id};
    for (size_t i = 0; i < count; i++)
        if (site_find(&sites[i], err) < 0)
            return site_blame(&sites[i], -EIO, err);
    if (!record_read(slots->id, &record))
        return 0;
    slots->spare = !record.slot;
    slots->wall_ms = record.wall_ms;
    slots->generation = record.generation;
    memcpy(slots->digests, record.digests, sizeof slots->digests);
    slots->has_copy = record.sites != 0 && sum_sites(sites, count, slots->id, record.slot) == record.sites;
    if (slots->has_copy)
        note_read(slots);
    return 0;
}

static bool has_entries(const struct site *site, unsigned slot)
{
    _cleanup_(closep) int work = site_find_work(site, site->mirror_id);

    return site_has_entries(work, slots_name(slot));
}

uint64_t slots_find_empty(const struct site *sites, size_t count, unsigned slot)
{
    uint64_t bits = 0;

    for (size_t i = 0; i < count; i++)
        bits |= has_entries(&sites[i], slot) ? 0 : move_task_directory_bit(i);
    return bits;
}

/* ---- damage ---- */

/* An entry that cannot be read ends the walk, and so changes the digest. It is never 0. */
static uint64_t slots_digest(const struct site *sites, size_t count, const char *name)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < count; i++) {
        _cleanup_(closep) int fd = slots_open_copy(&sites[i], sites[i].mirror_id, name);

        if (fd >= 0)
            (void)scan_add_digest(fd, NULL, sites[i].name, true, &sum, NULL);
    }
    return sum | 1;
}

static struct record record_of_spare(const struct slots *slots, const struct site *sites, size_t count)
{
    return (struct record){slots->spare, sum_sites(sites, count, slots->id, slots->spare),
                           wall_ms() - (now_ms() - slots->note.moment_ms), slots->generation,
                           .digests = {slots->digests[0], slots->digests[1]}};
}

/* The note comes first, so that it never has a later moment than the complete slot. */
static int swap_slots(struct slots *slots, const struct site *sites, size_t count, struct err *err)
{
    struct record record;

    slots->note.moment_ms = slots->note.spare_moment_ms;
    slots->note.spare_moment_ms = 0;
    record = record_of_spare(slots, sites, count);
    slots->spare = !record.slot;
    slots->wall_ms = record.wall_ms;
    slots->is_damaged = false;
    syslog(LOG_WARNING, "The mirror's copy of %s was changed on this host, so the previous copy replaces it",
           sites[0].name);
    return slots_write_note(slots, err) ?: record_write(slots->id, &record, err);
}

int slots_verify(struct slots *slots, const struct site *sites, size_t count, bool may_swap, struct err *err)
{
    const clock_t begin = clock();
    bool has_changed = false;
    uint64_t spent_us;

    for (unsigned slot = 0; slot < ARRAY_SIZE(slots->digests); slot++) {
        const uint64_t recorded = slots->digests[slot];

        slots->digests[slot] = slots_digest(sites, count, slots_name(slot));
        if (slot == slots->spare && recorded != slots->digests[slot])
            slots->note.spare_moment_ms = 0;
        if (recorded == 0 || recorded == slots->digests[slot])
            continue;
        has_changed = true;
        slots->note.digest = 0;
        slots->note.sender[0] = '\0';
        slots->is_damaged = slots->is_damaged || (slots->has_copy && slot != slots->spare);
    }
    spent_us = (uint64_t)(clock() - begin); /* POSIX fixes the unit. */
    slots->note.listed_count = 0;
    slots->note.listed_max = MIN(spent_us / 1000 / VERIFY_MS_PER_ROUND + 1, LISTED_ROUNDS_MAX);
    slots->note.verify_ms = now_ms() + spent_us * VERIFY_SHARE / 1000;
    if (!slots->is_damaged)
        return has_changed ? slots_write_note(slots, err) : 0;
    if (may_swap && slots->note.spare_moment_ms != 0)
        return swap_slots(slots, sites, count, err);
    syslog(LOG_WARNING,
           "The mirror's copy of %s was changed on this host, and is damaged until the next round",
           sites[0].name);
    slots->note.moment_ms = 0;
    return slots_write_note(slots, err);
}

/* ---- space ---- */

bool slots_lack_space(uint64_t id)
{
    _cleanup_(freep) char *path = xasprintf(FULL_PATH, id);

    return access(path, F_OK) == 0;
}

/* rsync's status does not tell why it has failed. */
static bool has_lacked_space(const struct site *sites, size_t count, int result)
{
    for (size_t i = 0; i < count && result < 0; i++)
        if (sites[i].parent >= 0 && local_copy_is_disk_low(sites[i].parent))
            return true;
    return result == -ENOSPC;
}

bool slots_note_space(const struct site *sites, size_t count, int result)
{
    _cleanup_(freep) char *path = xasprintf(FULL_PATH, sites[0].mirror_id);
    const bool lacks_space = has_lacked_space(sites, count, result);

    if (lacks_space)
        (void)mknod(path, S_IFREG | 0600, 0);
    else
        (void)unlink(path);
    return lacks_space;
}

/* A copy stays if the write would not fit even without it. The offer also covers one that this round creates.
 */
static bool is_claimed(const struct site *sites, size_t count, const char *name)
{
    uint64_t lack = 0, bytes = 0;

    for (size_t i = 0; i < count; i++) {
        _cleanup_(closep) int copy = slots_open_copy(&sites[i], sites[i].mirror_id, name);
        _cleanup_(scan_done) struct scan scan = {0};
        const struct disk_space disk = disk_space_of(sites[i].parent);
        const uint64_t its_lack = disk.size != 0 ? disk_offer_spare(&disk) : 0;

        if (copy < 0)
            continue;
        if (its_lack > 0 && scan_tree(&scan, copy, &(struct err){0}) >= 0)
            bytes += scan.disk_bytes;
        lack = MAX(lack, its_lack);
    }
    return lack > 0 && bytes >= lack;
}

bool slots_must_yield(const struct site *sites, size_t count, const char *name)
{
    _cleanup_(freep) char *path = xasprintf(CEDED_PATH, sites[0].mirror_id);

    if (!is_claimed(sites, count, name))
        return false;
    (void)unlink(path);
    (void)mknod(path, S_IFREG | 0600, 0);
    return true;
}

int slots_check_ceded(uint64_t id, struct err *err)
{
    _cleanup_(freep) char *path = xasprintf(CEDED_PATH, id);
    struct stat st;

    if (stat(path, &st) < 0 || llabs((long long)(time(NULL) - st.st_mtime)) >= DISK_CLAIM_MS / 1000)
        return 0;
    return err_set(err, -ENOSPC, "its spare copy has just made space for a release, a restore or other data");
}

void slots_give_up(const struct site *sites, size_t count, const char *name, const char *reason)
{
    syslog(LOG_WARNING, "Deleting the %s of the mirror of %s: %s. Any complete copy stays",
           streq(name, SITE_SHADOW) ? "shadow" : "spare slot", sites[0].name, reason);
    for (size_t i = 0; i < count; i++) {
        _cleanup_(closep) int work = site_find_work(&sites[i], sites[i].mirror_id);

        if (work >= 0)
            (void)state_tree_delete_at(work, name, NULL);
    }
}

/* ---- rounds ---- */

uint64_t slots_spare_token(const struct slots *slots, const struct site *sites, size_t count)
{
    return slots->digests[slots->spare] == 0 ? 0
                                             : scan_hash(slots->note.salts[slots->spare]) +
                                                   sum_sites(sites, count, slots->id, slots->spare);
}

void slots_seed(const struct site *site, int work, const char *name, const struct strlist *only)
{
    _cleanup_(closep) int mirror = site_find_work(site, site->mirror_id), complete = -1, copy = -1;
    _cleanup_(freep) char *ceded = xasprintf(CEDED_PATH, site->mirror_id);
    struct record record;

    /* It would fill the disk before any check. */
    if (only == NULL && (slots_lack_space(site->mirror_id) || access(ceded, F_OK) == 0))
        return;
    if (!record_read(site->mirror_id, &record) ||
        (renameat(mirror, slots_name(!record.slot), work, name) < 0 && mkdirat(work, name, 0700) < 0))
        return;
    complete = site_open_at(mirror, slots_name(record.slot));
    copy = site_open_at(work, name);
    site_label_copy(site, copy);
    local_copy_catch_up(complete, copy, only);
}

int slots_check_copy(const struct site *site, int copy, struct err *err)
{
    struct record record;

    if (site->is_vouched || site_has_entries(copy, ".") || !record_read(site->mirror_id, &record) ||
        !has_entries(site, record.slot))
        return 0;
    return err_set(
        err, -ENODATA,
        "it is empty on the home, so the mirror keeps its earlier copy: restore the data, use move "
        "--mirror, or, if it is meant to be empty, create any file in it");
}

int slots_commit(struct slots *slots, struct site *sites, size_t count, struct err *err)
{
    _cleanup_(freep) char *ceded = xasprintf(CEDED_PATH, slots->id);
    struct record record;

    for (size_t i = 0; i < count; i++) {
        _cleanup_(closep) int work = site_find_work(&sites[i], slots->id);

        /* The home has no such directory. */
        if (!sites[i].is_complete && work >= 0 &&
            state_tree_delete_at(work, slots_name(slots->spare), err) < 0)
            return site_blame(&sites[i], -EIO, err);
    }
    if (!slots->is_listed)
        slots->digests[slots->spare] = slots_digest(sites, count, slots_name(slots->spare));
    record = record_of_spare(slots, sites, count);
    if (record_write(slots->id, &record, err) < 0)
        return -EIO;
    (void)unlink(ceded);
    for (size_t i = 0; i < count; i++)
        if (delete_other_place(&sites[i], slots->id, err) < 0)
            return -EIO;
    return slots_write_note(slots, err);
}

/* ---- other roles ---- */

/* Moves 'name' from the work directory of 'site' to that of the move. */
static int take_copy(const struct site *site, const char *name, uint64_t move_id, struct err *err)
{
    _cleanup_(closep) int from = site_find_work(site, site->move_id), copy = site_open_at(from, name),
                          work = -1;

    if (copy < 0)
        return 0;
    work = site_open_work(site, move_id, err);
    if (work < 0)
        return work;
    if (renameat(from, name, work, SITE_COMPLETE) < 0 || fsync(work) < 0 || fsync(site->parent) < 0)
        return fail(err);
    return 0;
}

/* The record stays until the last site has left its slot, so that a repetition takes the same slot. That
 * includes the sites of units that have left the group. */
int slots_take(struct site *sites, size_t count, struct err *err)
{
    struct record record;
    const bool is_mirror = record_read(sites[0].mirror_id, &record);
    struct record rest = {record.slot, record.sites, record.wall_ms, record.generation, .digests = {0}};

    for (size_t i = 0; i < count; i++) {
        _cleanup_(site_done) struct site site = {sites[i].name, sites[i].mirror_id,
                                                 .mountpoints = sites[i].mountpoints, .parent = -1};
        const uint64_t id = sites[i].move_id;
        int r = site_find(&site, err);

        rest.sites -= r >= 0 ? sum_sites(&site, 1, site.move_id, record.slot) : 0;
        /* A repeated retirement of a volume leaves both. Then the old copy replaces the empty one. */
        if (r >= 0 && !is_mirror)
            r = take_copy(&site, SITE_OLD_EMPTY, id, err);
        if (r < 0 || take_copy(&site, is_mirror ? slots_name(record.slot) : SITE_OLD, id, err) < 0)
            return site_blame(&site, -EIO, err);
        (void)unlinkat(site.parent, site.work, AT_REMOVEDIR);
    }
    if (is_mirror && rest.sites != 0)
        return record_write(sites[0].mirror_id, &rest, err) ?: 1;
    return record_remove(sites[0].mirror_id, err) ?: is_mirror;
}

bool slots_have_old_data(const struct site *sites, size_t count)
{
    bool has_any = false;

    for (size_t i = 0; i < count; i++) {
        _cleanup_(closep) int old = slots_open_copy(&sites[i], sites[i].mirror_id, SITE_OLD),
                              empty = slots_open_copy(&sites[i], sites[i].mirror_id, SITE_OLD_EMPTY);

        if (old < 0 && empty < 0 && sites[i].is_required)
            return false;
        has_any = has_any || old >= 0;
    }
    return has_any;
}

int slots_open_shadow(const struct site *site, bool *ret_is_new, struct err *err)
{
    _cleanup_(closep) int work = site_open_work(site, site->mirror_id, err);
    int shadow = site_open_at(work, SITE_SHADOW);

    if (work < 0 || record_remove(site->mirror_id, err) < 0 ||
        delete_other_place(site, site->mirror_id, err) < 0) {
        closep(&shadow);
        return -EIO;
    }
    *ret_is_new = shadow < 0;
    if (shadow >= 0)
        return shadow;
    if (renameat(work, "0", work, SITE_SHADOW) < 0 && renameat(work, "1", work, SITE_SHADOW) < 0 &&
        mkdirat(work, SITE_SHADOW, 0700) < 0)
        return fail(err);
    if (state_tree_delete_at(work, "1", err) < 0)
        return -EIO;
    shadow = site_open_at(work, SITE_SHADOW);
    return shadow < 0 ? fail(err) : shadow;
}

/* The rosters, backlogs and stamps of a large tree take much of /run. The pattern also matches FULL_PATH and
 * CEDED_PATH. */
static void forget_rosters(uint64_t id)
{
    _cleanup_(freep) char *pattern = xasprintf(MOVES_DIRECTORY "/%" PRIu64 ".[0-9a-f]*", id);
    _cleanup_(globfree) glob_t found = {0};

    (void)glob(pattern, GLOB_NOSORT, NULL, &found);
    for (size_t i = 0; i < found.gl_pathc; i++)
        (void)unlink(found.gl_pathv[i]);
}

static void forget_home(uint64_t id)
{
    condition_forget(id);
    forget_rosters(id);
}

int slots_delete_spares(const struct slots *slots, const struct site *sites, size_t count, struct err *err)
{
    const char *complete = slots_name(!slots->spare);
    const bool is_intact =
        slots->has_copy && slots->digests[!slots->spare] == slots_digest(sites, count, complete);

    for (size_t i = 0; i < count; i++) {
        _cleanup_(closep) int work = site_find_work(&sites[i], slots->id),
                              copy = site_open_at(work, complete);

        if (work < 0)
            continue;
        if (state_tree_delete_at(work, SITE_SHADOW, err) < 0 ||
            (is_intact && copy >= 0 && state_tree_delete_at(work, slots_name(slots->spare), err) < 0))
            return site_blame(&sites[i], -EIO, err);
        (void)unlinkat(sites[i].parent, sites[i].work, AT_REMOVEDIR);
    }
    return 0;
}

int slots_trim(struct site *sites, size_t count, struct err *err)
{
    struct slots slots;

    forget_rosters(sites[0].mirror_id);
    return slots_open(&slots, sites, count, err) ?: slots_delete_spares(&slots, sites, count, err);
}

int slots_check_spare(struct site *sites, size_t count, struct err *err)
{
    for (size_t i = 0; i < count; i++) {
        _cleanup_(closep) int work =
            site_find(&sites[i], err) < 0 ? -EIO : site_find_work(&sites[i], sites[i].mirror_id);

        if (work == -EIO)
            return site_blame(&sites[i], work, err);
        if (sites[i].home_lacks_data && (site_has_entries(work, "0") || site_has_entries(work, "1")))
            return site_blame(&sites[i], site_refuse_only_copy(err), err);
    }
    return 0;
}

int slots_delete(struct site *sites, size_t count, struct err *err)
{
    const uint64_t id = sites[0].mirror_id;

    if (slots_check_spare(sites, count, err) < 0 || record_remove(id, err) < 0)
        return -EIO;
    forget_home(id);
    for (size_t i = 0; i < count; i++)
        if (delete_site(&sites[i], id, err) < 0 || delete_other_place(&sites[i], id, err) < 0)
            return -EIO;
    return 0;
}

/* Whether an earlier attempt has left an empty volume, which must not replace the data in the slot. */
static bool is_emptied(const struct site *site)
{
    _cleanup_(closep) int work = site_find_work(site, site->mirror_id);

    return site->has_volume && !site_has_entries(site->parent, site->data) && site_has_entries(work, "0");
}

/* A site without data was adopted by an earlier attempt, or has never existed. */
static int adopt_site(struct site *site, struct err *err)
{
    _cleanup_(closep) int data = site_find(site, err) < 0 ? -EIO : site_open_at(site->parent, site->data),
                          work = -1;

    if (data == -ENOENT || (data >= 0 && is_emptied(site)))
        return site_remove_if_empty(site, err);
    work = data != -EIO ? site_open_work(site, site->mirror_id, err) : -EIO;
    if (work < 0 || record_remove(site->mirror_id, err) < 0 || state_tree_delete_at(work, "0", err) < 0)
        return -EIO;
    (void)renameat(work, SITE_SHADOW, work, "1");
    if (renameat(site->parent, site->data, work, "0") < 0 || syncfs(work) < 0)
        return fail(err);
    return site_remove_if_empty(site, err);
}

int slots_adopt(struct site *sites, size_t count, struct err *err)
{
    const uint64_t id = sites[0].mirror_id;

    for (size_t i = 0; i < count; i++)
        if (adopt_site(&sites[i], err) < 0)
            return site_blame(&sites[i], -EIO, err);
    forget_home(id);
    return record_write(id,
                        &(struct record){0, sum_sites(sites, count, id, 0), site_last_pass_ms(sites),
                                         .digests = {slots_digest(sites, count, slots_name(0))}},
                        err);
}
