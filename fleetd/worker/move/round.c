/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/move/round.h"

#include <endian.h>
#include <inttypes.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/times.h"
#include "fleetd/worker/clean/state_tree.h"
#include "fleetd/worker/move/condition.h"
#include "fleetd/worker/move/shadow.h"
#include "fleetd/worker/move/slots.h"
#include "fleetd/worker/move/transfer.h"
#include "protocol/move_task.h"

#define COMPARE_MS (24 * 3600 * UINT64_C(1000))

/* All numbers are big-endian. With a host of version 3.1, each message ends before its generation. */
struct greeting {
    uint64_t sites; /* The two tasks were made at different times, and must agree. */
    char boot_id[SCAN_SALT_SIZE + 2];
    uint8_t has_generations;
};

enum {
    OFFER_SPARE = 1 << 0, /* The number of that slot. A home of version 3.1 gets no other flag. */
    OFFER_GENERATIONS = 1 << 1,
    OFFER_VERIFY = 1 << 2,  /* The home looks for changes of its shadows, even if the data has none. */
    OFFER_COMPARE = 1 << 3, /* It compares all their contents. */
    OFFER_FIRST = 1 << 4,   /* The mirror has never had a copy. */
};

struct offer {
    uint64_t digest, flags, generation;
};

struct verdict {
    uint64_t has_changed, digest, generation;
};

#define SIZE_OF(type, flags) ((flags)&OFFER_GENERATIONS ? sizeof(type) : offsetof(type, generation))

static uint64_t hash_names(const struct site *sites, size_t count)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < count; i++)
        sum += scan_hash(sites[i].name) * (2 * i + 1);
    return htobe64(sum);
}

/* ---- the home ---- */

struct home {
    struct shadow *shadows; /* Of the sites that exist. */
    struct site **sites;
    size_t count;
};

static void home_done(struct home *home)
{
    for (size_t i = 0; i < home->count; i++) {
        closep(&home->shadows[i].data);
        closep(&home->shadows[i].copy);
        free((char *)home->shadows[i].stamps_path);
    }
    free(home->shadows);
    free(home->sites);
}

/* The data decides between the two places of a state directory, and not the work directory. */
static int open_data(struct home *home, struct site *sites, size_t count, struct err *err)
{
    for (size_t i = 0; i < count; i++) {
        int data;

        sites[i].move_id = 0;
        data = site_open_source(&sites[i], err);
        sites[i].move_id = sites[i].mirror_id;
        if (data < 0 && data != -ENOENT)
            return site_blame(&sites[i], data, err);
        if (data < 0)
            continue;
        home->sites[home->count] = &sites[i];
        home->shadows[home->count++] = (struct shadow){
            sites[i].name, data, -1,
            xasprintf(MOVES_DIRECTORY "/%" PRIu64 ".%" PRIx64, sites[i].mirror_id, scan_hash(sites[i].name)),
            false};
    }
    return home->count > 0 ? 0 : err_set(err, -ENODATA, "the unit has no data there yet");
}

/* Shadows that do not fit give their space back to the units. */
static int update_shadows(struct home *home, struct shadow_result *ret, struct err *err)
{
    int r;

    for (size_t i = 0; i < home->count; i++) {
        home->shadows[i].copy = slots_open_shadow(home->sites[i], &home->shadows[i].is_new, err);
        if (home->shadows[i].copy < 0)
            return site_blame(home->sites[i], -EIO, err);
        if (home->shadows[i].is_new) /* This process may end before the update has begun. */
            (void)unlink(home->shadows[i].stamps_path);
        home->sites[i]->shadow = &home->shadows[i].copy;
    }
    r = shadows_update(home->shadows, home->count, home->sites[0]->units, MIRROR_PAUSE_MAX_MS, ret, err);
    for (size_t i = 0; i < home->count && r == -ENOSPC; i++) {
        _cleanup_(closep) int work = site_find_work(home->sites[i], home->sites[i]->mirror_id);

        (void)state_tree_delete_at(work, SITE_SHADOW, NULL);
    }
    return r;
}

static char *shadows_digest_path(const struct site *sites)
{
    return xasprintf(MOVES_DIRECTORY "/%" PRIu64 "." SITE_SHADOW, sites[0].mirror_id);
}

static bool are_shadows_intact(const struct site *sites, size_t count)
{
    _cleanup_(freep) char *path = shadows_digest_path(sites);
    const struct stamps recorded = stamps_read(path);
    _cleanup_(freep) uint64_t *digest = recorded.items;

    return recorded.count == 1 && *digest == slots_digest(sites, count, SITE_SHADOW);
}

/* The first check spares the shadows. The second one counts, because a restore may begin at any time. */
static int copy_data(struct home *home, struct site *sites, size_t count, uint64_t generation,
                     struct shadow_result *ret, struct err *err)
{
    _cleanup_(freep) char *path = shadows_digest_path(sites);

    for (size_t i = 0; i < count; i++)
        if (condition_check(&sites[i], err) < 0)
            return site_blame(&sites[i], -ESTALE, err);
    if (update_shadows(home, ret, err) < 0)
        return -EIO;
    stamps_write(path, &(struct stamps){&(uint64_t){slots_digest(sites, count, SITE_SHADOW)}, .count = 1});
    for (size_t i = 0; i < home->count; i++) {
        condition_watch(home->sites[i]); /* The end of another mirror may have ended the watcher meanwhile. */
        if (condition_record(home->sites[i], generation, err) < 0)
            return site_blame(home->sites[i], -ESTALE, err);
    }
    return 0;
}

/* Returns the offer in the host's byte order. */
static int greet(const struct site *sites, size_t count, struct offer *ret, struct err *err)
{
    struct greeting greeting = {.sites = hash_names(sites, count), .has_generations = true};
    struct offer offer = {0};
    int r = scan_read_boot_id(greeting.boot_id, err) ?: transfer_put(&greeting, sizeof greeting, err);

    r = r ?: transfer_get(&offer, offsetof(struct offer, generation), err);
    if (r >= 0 && be64toh(offer.flags) & OFFER_GENERATIONS)
        r = transfer_get(&offer.generation, sizeof offer.generation, err);
    *ret = (struct offer){be64toh(offer.digest), be64toh(offer.flags), be64toh(offer.generation)};
    return r;
}

int round_send(struct site *sites, size_t count, struct err *err)
{
    _cleanup_(home_done) struct home home = {xcalloc(count, sizeof *home.shadows),
                                             xcalloc(count, sizeof(struct site *)), 0};
    struct shadow_result result = {0};
    struct offer offer;
    uint64_t generation = 0;
    bool has_changed;
    int r;

    transfer_publish(&(struct transfer_progress){0});
    r = greet(sites, count, &offer, err) ?: open_data(&home, sites, count, err);
    for (size_t i = 0; i < count && r >= 0 && offer.flags & OFFER_FIRST; i++)
        condition_reset(&sites[i]);
    r = r ?: condition_check_generation(sites, count, offer.generation, &generation, err);
    if (r >= 0 && offer.digest != 0)
        r = shadows_digest(home.shadows, home.count, &result.digest, err);
    if (r < 0)
        return r;
    for (size_t i = 0; i < home.count; i++)
        condition_watch(home.sites[i]);
    has_changed = offer.digest == 0 || offer.digest != result.digest || generation == 0;
    if (offer.flags & OFFER_COMPARE ||
        ((has_changed || offer.flags & OFFER_VERIFY) && !are_shadows_intact(sites, count))) {
        for (size_t i = 0; i < home.count; i++)
            (void)unlink(home.shadows[i].stamps_path);
        has_changed = true;
    }
    generation = condition_next_generation(generation);
    if (has_changed && copy_data(&home, sites, count, generation, &result, err) < 0)
        return -EIO;
    r = transfer_put(&(struct verdict){htobe64(has_changed), htobe64(result.digest), htobe64(generation)},
                     SIZE_OF(struct verdict, offer.flags), err);
    if (r >= 0 && has_changed)
        r = transfer_send_shadows(sites, count, slots_name(offer.flags & OFFER_SPARE), err);
    transfer_publish(&(struct transfer_progress){.pause_ms = result.pause_ms});
    return r;
}

/* ---- the mirror ---- */

/* The sender's stamps hold only if it was the last one to write, and has ended that round. */
static int open_spare(struct slots *slots, const struct greeting *greeting, struct err *err)
{
    struct slots_note *note = &slots->note;
    const bool stamps_hold =
        note->sender[0] != '\0' && memcmp(note->sender, greeting->boot_id, SCAN_SALT_SIZE) == 0;

    for (size_t i = 0; i < ARRAY_SIZE(note->salts) && !stamps_hold; i++)
        if (file_read_head("/proc/sys/kernel/random/uuid", note->salts[i], SCAN_SALT_SIZE) < 0)
            return err_set(err, -EIO, "cannot read a random number");
    memset(note->sender, 0, sizeof note->sender);
    return slots_write_note(slots, err);
}

/* Returns the offer's flags. A note without a digest gets a new copy, and one without a sender new salts. */
static int prepare_offer(struct slots *slots, const struct site *sites, size_t count, struct err *err)
{
    struct slots_note *note = &slots->note;
    int flags = (int)slots->spare | OFFER_GENERATIONS;

    if (!slots->has_copy && slots->wall_ms == 0)
        flags |= OFFER_FIRST;
    if (note->compare_ms != 0 && now_ms() >= note->compare_ms) {
        flags |= OFFER_COMPARE;
        note->digest = 0;
        note->sender[0] = '\0';
    }
    return now_ms() < note->verify_ms ? flags : slots_verify(slots, sites, count, err) ?: flags | OFFER_VERIFY;
}

/* Returns the flags that the offer would have for a home of this version. */
static int negotiate(struct slots *slots, const struct site *sites, size_t count, struct greeting *greeting,
                     struct verdict *verdict, struct err *err)
{
    int r = transfer_get(greeting, sizeof *greeting, err) ?: prepare_offer(slots, sites, count, err);
    const int flags = r;
    const uint64_t sent = greeting->has_generations ? (uint64_t)flags : slots->spare;

    if (r < 0)
        return r;
    if (greeting->sites != hash_names(sites, count))
        return err_set(err, -ESTALE, "its directories or volumes have changed during the round");
    if (greeting->has_generations && slots->generation == 0)
        slots->note.digest = 0;
    r = transfer_put(&(struct offer){htobe64(slots->note.digest), htobe64(sent), htobe64(slots->generation)},
                     SIZE_OF(struct offer, sent), err);
    r = r ?: transfer_get(verdict, SIZE_OF(struct verdict, sent), err);
    if (r >= 0 && verdict->has_changed != 0 && !(flags & OFFER_VERIFY))
        r = slots_verify(slots, sites, count, err);
    return r ?: flags;
}

int round_receive(struct site *sites, size_t count, uint64_t tag, struct err *err)
{
    const uint64_t moment_ms = now_ms();
    struct greeting greeting = {0};
    struct verdict verdict = {0};
    struct slots slots;
    const int flags =
        slots_open(&slots, sites, count, err) ?: negotiate(&slots, sites, count, &greeting, &verdict, err);
    int r = flags;

    if (r >= 0 && verdict.has_changed == 0 && slots.note.digest == 0)
        return err_set(err, -EPROTO, "the other machine has sent an invalid order");
    if (r >= 0 && verdict.has_changed != 0)
        r = open_spare(&slots, &greeting, err)
                ?: transfer_receive_slot(sites, count, slots_name(slots.spare), slots.note.salts[slots.spare],
                                         err);
    if (r < 0)
        return r;
    slots.note.moment_ms = moment_ms;
    slots.note.tag = tag;
    if (slots.note.compare_ms == 0 || flags & OFFER_COMPARE)
        slots.note.compare_ms = moment_ms + COMPARE_MS;
    if (verdict.has_changed != 0)
        slots.generation = be64toh(verdict.generation) & TASK_NUMBER_MAX;
    transfer_publish(&(struct transfer_progress){
        .generation = slots.generation,
        .empty = slots_find_empty(sites, count, verdict.has_changed != 0 ? slots.spare : !slots.spare)});
    if (verdict.has_changed == 0)
        return slots_write_note(&slots, err);
    /* The next round repairs the other slot. */
    slots.note.digest = slots.is_damaged || flags & OFFER_COMPARE ? 0 : be64toh(verdict.digest);
    memcpy(slots.note.sender, greeting.boot_id, SCAN_SALT_SIZE);
    return slots_commit(&slots, sites, count, err);
}

int round_describe_copy(struct site *sites, size_t count, struct err *err)
{
    struct slots slots;

    for (size_t i = 0; i < count; i++) /* A revert asks for the copy of another move. */
        sites[i].move_id = sites[i].mirror_id;
    if (slots_open(&slots, sites, count, err) < 0 || slots_verify(&slots, sites, count, err) < 0)
        return -EIO;
    transfer_publish(&(struct transfer_progress){
        .generation = slots.generation,
        .is_damaged = slots.is_damaged,
        .has_copy = slots.has_copy || slots_have_old_data(sites, count),
        .age_ms = slots.note.moment_ms != 0 ? now_ms() - slots.note.moment_ms + 1 : 0,
        .copy_wall_ms = slots.wall_ms,
        .tag = slots.note.tag,
        .empty = slots_find_empty(sites, count, !slots.spare),
    });
    return 0;
}
