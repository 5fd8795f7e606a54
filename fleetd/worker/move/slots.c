/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/move/slots.h"

#include <fcntl.h>
#include <inttypes.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/times.h"
#include "fleetd/worker/clean/state_tree.h"
#include "fleetd/worker/move/local_copy.h"
#include "protocol/move_task.h"
#include "units/local_state/rules.h"

#define RECORD_NAME   ".fleet-mirror-%" PRIu64
#define RECORD_FORMAT "slot=%u sites=%" PRIx64 " time=%" PRIu64 "\n"
#define NOTE_PATH     MOVES_DIRECTORY "/%" PRIu64 ".note"

struct record {
    unsigned slot;
    uint64_t sites; /* The sum of site_key() for the sites that the slot has. */
    uint64_t wall_ms;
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
    char text[128];

    if (file_read_head(path, text, sizeof text) <= 0)
        return false;
    /* NOLINTNEXTLINE(cert-err34-c): only this program writes the file. */
    return sscanf(text, RECORD_FORMAT, &ret->slot, &ret->sites, &ret->wall_ms) == 3 && ret->slot <= 1;
}

static int record_write(uint64_t id, const struct record *record, struct err *err)
{
    _cleanup_(freep) char *name = xasprintf(RECORD_NAME, id),
                          *text = xasprintf(RECORD_FORMAT, record->slot, record->sites, record->wall_ms);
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

    if (file_read_all(fd, &slots->note, sizeof slots->note) != sizeof slots->note)
        slots->note = (struct slots_note){0};
}

/* ---- the slots of a site ---- */

static uint64_t site_key(const struct site *site)
{
    return scan_hash(site->name) + site->is_private;
}

static int open_slot(const struct site *site, uint64_t id, const char *name)
{
    _cleanup_(closep) int work = site_find_work(site, id);

    return site_open_at(work, name);
}

static uint64_t sum_sites(const struct site *sites, size_t count, uint64_t id, unsigned slot)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < count; i++) {
        _cleanup_(closep) int fd = open_slot(&sites[i], id, slots_name(slot));

        sum += fd >= 0 ? site_key(&sites[i]) : 0;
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
    slots->has_copy = sum_sites(sites, count, slots->id, record.slot) == record.sites;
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

/* ---- rounds ---- */

void slots_seed(const struct site *site, int work, const char *name)
{
    _cleanup_(closep) int mirror = site_find_work(site, site->mirror_id), complete = -1, copy = -1;
    struct record record;

    if (!record_read(site->mirror_id, &record) ||
        (renameat(mirror, slots_name(!record.slot), work, name) < 0 && mkdirat(work, name, 0700) < 0))
        return;
    complete = site_open_at(mirror, slots_name(record.slot));
    copy = site_open_at(work, name);
    site_label_copy(site, copy);
    local_copy_catch_up(complete, copy);
}

int slots_check_copy(const struct site *site, int copy, struct err *err)
{
    struct record record;

    if (site_has_entries(copy, ".") || !record_read(site->mirror_id, &record) ||
        !has_entries(site, record.slot))
        return 0;
    return err_set(
        err, -ENODATA,
        "it is empty on the home, so the mirror keeps its earlier copy: restore the data, use move "
        "--mirror, or, if it is meant to be empty, create any file in it");
}

int slots_commit(struct slots *slots, struct site *sites, size_t count, struct err *err)
{
    struct record record = {slots->spare, 0, wall_ms() - (now_ms() - slots->note.moment_ms)};

    for (size_t i = 0; i < count; i++) {
        _cleanup_(closep) int work = site_find_work(&sites[i], slots->id);

        /* The home has no such directory. */
        if (!sites[i].is_complete && work >= 0 &&
            state_tree_delete_at(work, slots_name(slots->spare), err) < 0)
            return site_blame(&sites[i], -EIO, err);
    }
    record.sites = sum_sites(sites, count, slots->id, slots->spare);
    if (record_write(slots->id, &record, err) < 0)
        return -EIO;
    for (size_t i = 0; i < count; i++)
        if (delete_other_place(&sites[i], slots->id, err) < 0)
            return -EIO;
    return slots_write_note(slots, err);
}

/* ---- other roles ---- */

/* The record stays until the last site has left its slot, so that a repetition takes the same slot. */
int slots_take(struct site *sites, size_t count, struct err *err)
{
    struct record record;

    if (!record_read(sites[0].mirror_id, &record))
        return 0;
    for (size_t i = 0; i < count; i++) {
        _cleanup_(site_done) struct site site = {sites[i].name, sites[i].mirror_id, .parent = -1};
        _cleanup_(closep) int mirror = -1, slot = -1, work = -1;

        if (site_find(&site, err) < 0)
            return site_blame(&site, -EIO, err);
        mirror = site_find_work(&site, site.move_id);
        slot = site_open_at(mirror, slots_name(record.slot));
        if (slot < 0)
            continue;
        work = site_open_work(&site, sites[i].move_id, err);
        if (work < 0 || ((renameat(mirror, slots_name(record.slot), work, SITE_COMPLETE) < 0 ||
                          fsync(work) < 0 || fsync(site.parent) < 0) &&
                         fail(err) < 0))
            return site_blame(&site, -EIO, err);
    }
    return record_remove(sites[0].mirror_id, err);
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

int slots_delete(struct site *sites, size_t count, struct err *err)
{
    const uint64_t id = sites[0].mirror_id;

    for (size_t i = 0; i < count; i++) {
        _cleanup_(closep) int work = site_find(&sites[i], err) < 0 ? -EIO : site_find_work(&sites[i], id);

        if (work == -EIO)
            return site_blame(&sites[i], work, err);
        if (sites[i].home_lacks_data && (site_has_entries(work, "0") || site_has_entries(work, "1")))
            return site_blame(&sites[i], site_refuse_only_copy(err), err);
    }
    if (record_remove(id, err) < 0)
        return -EIO;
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
    return record_write(id, &(struct record){0, sum_sites(sites, count, id, 0), site_last_pass_ms(sites)},
                        err);
}
