/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/rounds/round.h"

#include <endian.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/times.h"
#include "protocol/move_task.h"
#include "transfer/inventories/condition.h"
#include "transfer/rounds/shadow.h"
#include "transfer/rounds/slots.h"
#include "transfer/transfer.h"
#include "transfer/trees/local_copy.h"
#include "transfer/trees/path_list.h"

#define COMPARE_MS    (24 * 3600 * UINT64_C(1000))
#define SLICE_MS      1000u /* During a comparison, one more slice is due after this time. */
#define LISTED_MS_MAX (15 * 60 * UINT64_C(1000)) /* From a listed round until the search for damage. */

#define NO_SPACE "the disk has no space for its next update"
#define CLAIMED  "a release, a restore or other data needs the space"

/* All numbers are big-endian. With a host of version 3.1, each message ends before its generation. */
struct greeting {
    uint64_t sites; /* The two tasks were made at different times, and must agree. */
    char boot_id[SCAN_SALT_SIZE + 2];
    uint8_t
        flags; /* 0 from a home of version 3.1. A mirror of version 3.2 takes any flag for the first one. */
};

enum {
    GREETING_GENERATIONS = 1 << 0,
    GREETING_ORDINARY = 1 << 1, /* As in round_send(). */
};

enum {
    OFFER_SPARE = 1 << 0, /* The number of that slot. A home of version 3.1 gets no other flag. */
    OFFER_GENERATIONS = 1 << 1,
    OFFER_VERIFY = 1 << 2,  /* The home looks for changes of its shadows, even if the data has none. */
    OFFER_COMPARE = 1 << 3, /* It compares their contents: all, or in a listed round some slices. */
    OFFER_FIRST = 1 << 4,   /* The mirror has never had a copy. */
};

struct offer {
    uint64_t digest, flags, generation;
    uint64_t spare_token;            /* slots_spare_token() */
    uint64_t first_slice, end_slice; /* For OFFER_COMPARE. */
};

enum round_kind { ROUND_UNCHANGED, ROUND_FULL, ROUND_LISTED };

struct verdict {
    uint64_t kind, digest, generation;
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

static const char *const readers[] = {"0", "1", INVENTORY_BACKLOG}; /* Of the backlogs. */

struct home {
    struct shadow *shadows; /* Of the sites that exist. */
    struct site **sites;
    struct strlist *backlogs;
    size_t count;
    struct offer offer;
    bool is_large;
    bool is_verified; /* This round has searched the shadows for damage. */
    bool compares_all;
};

static void home_done(struct home *home)
{
    for (size_t i = 0; i < home->count; i++) {
        closep(&home->shadows[i].data);
        closep(&home->shadows[i].copy);
        free((char *)home->shadows[i].roster_path);
        roster_done(&home->shadows[i].roster);
        strlist_done(&home->backlogs[i]);
    }
    free(home->backlogs);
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
        home->shadows[home->count++] =
            (struct shadow){sites[i].name, data, slots_open_copy(&sites[i], sites[i].mirror_id, SITE_SHADOW),
                            .roster_path = xasprintf(MOVES_DIRECTORY "/%" PRIu64 ".%" PRIx64,
                                                     sites[i].mirror_id, scan_hash(sites[i].name))};
    }
    return home->count > 0 ? 0 : err_set(err, -ENODATA, "the unit has no data there yet");
}

static int yield_shadows(const struct home *home, const struct site *sites, size_t count, struct err *err)
{
    if (slots_must_yield(sites, count, SITE_SHADOW)) {
        for (size_t i = 0; i < home->count; i++)
            (void)unlink(home->shadows[i].roster_path);
        slots_give_up(sites, count, SITE_SHADOW, CLAIMED);
    }
    return slots_check_ceded(sites[0].mirror_id, err);
}

static int update_shadows(struct home *home, struct shadow_result *ret, struct err *err)
{
    for (size_t i = 0; i < home->count; i++) {
        bool is_new = false;

        closep(&home->shadows[i].copy);
        (void)unlink(home->shadows[i].roster_path); /* This process may end before the update has begun. */
        home->shadows[i].copy = slots_open_shadow(home->sites[i], &is_new, err);
        if (home->shadows[i].copy < 0)
            return site_blame(home->sites[i], -EIO, err);
        if (is_new || home->compares_all)
            roster_forget_copy(&home->shadows[i].roster);
        roster_doubt_slices(&home->shadows[i].roster, home->offer.first_slice, home->offer.end_slice);
        home->sites[i]->shadow = &home->shadows[i].copy;
    }
    return shadows_update(home->shadows, home->count, home->sites[0]->units, MIRROR_PAUSE_MAX_MS, ret, err);
}

/* Returns whether it has found damage. It searches once in a round. */
static bool find_damage(struct home *home)
{
    bool is_damaged = false;

    for (size_t i = 0; i < home->count && !home->is_verified; i++)
        is_damaged = !shadow_verify(&home->shadows[i]) || is_damaged;
    home->is_verified = true;
    return is_damaged;
}

/* Returns whether the shadows need another update. */
static bool prepare_full_round(struct home *home)
{
    if (home->compares_all)
        return false;
    home->compares_all = home->offer.flags & OFFER_COMPARE;
    return home->compares_all || find_damage(home);
}

/* Returns whether the round can be a listed one. */
static bool read_backlogs(struct home *home)
{
    uint64_t token = home->offer.spare_token;
    bool is_listed = home->is_large && token != 0;

    for (size_t i = 0; i < home->count; i++)
        token -= slots_site_key(home->sites[i]);
    for (size_t i = 0; i < home->count && is_listed; i++)
        is_listed = backlog_read(home->shadows[i].roster_path, slots_name(home->offer.flags & OFFER_SPARE),
                                 token, &home->backlogs[i]);
    for (size_t i = 0; i < home->count; i++)
        home->sites[i]->backlog = is_listed ? &home->backlogs[i] : NULL;
    return is_listed;
}

/* After unlisted changes, the next round updates the other slot in any case. That spares a later change. */
static void extend_backlogs(const struct home *home, struct shadow_result *result)
{
    for (size_t i = 0; i < home->count; i++) {
        _cleanup_(strbuf_done) struct strbuf paths = {0};
        const bool is_listed = home->is_large && shadow_list_changes(&home->shadows[i], &paths);

        for (size_t k = 0; k < ARRAY_SIZE(readers); k++)
            backlog_add(home->shadows[i].roster_path, readers[k], home->shadows[i].copy,
                        is_listed ? &paths : NULL);
        if (home->is_large && !is_listed)
            result->digest = 0;
    }
}

/* A round first checks the part of the shadows that it sends. A roster is saved only when the backlogs have
 * its changes. */
static int prepare_shadows(struct home *home, struct shadow_result *ret, struct err *err)
{
    for (size_t i = 0; i < home->count; i++)
        for (size_t k = 0; k < ARRAY_SIZE(readers); k++)
            backlog_verify(home->shadows[i].roster_path, readers[k], home->shadows[i].copy);
    if (!read_backlogs(home))
        (void)prepare_full_round(home);
    do {
        const int r = update_shadows(home, ret, err);

        if (r < 0)
            return r;
        extend_backlogs(home, ret);
    } while (!read_backlogs(home) && prepare_full_round(home));
    for (size_t i = 0; i < home->count; i++) {
        roster_save(&home->shadows[i].roster, home->shadows[i].roster_path);
        roster_done(&home->shadows[i].roster);
    }
    return 0;
}

/* The first check spares the shadows. The second one counts, because a restore may begin at any time. */
static int copy_data(struct home *home, struct site *sites, size_t count, uint64_t generation,
                     struct shadow_result *ret, struct err *err)
{
    _cleanup_(closep) int moves = open(MOVES_DIRECTORY, O_RDONLY | O_CLOEXEC);
    const int64_t begin_ns = inventory_touch(moves);
    int r;

    for (size_t i = 0; i < count; i++)
        if (condition_check(&sites[i], err) < 0)
            return site_blame(&sites[i], -ESTALE, err);
    r = prepare_shadows(home, ret, err);
    if (r == -ENOSPC)
        slots_give_up(sites, count, SITE_SHADOW, NO_SPACE);
    if (r < 0)
        return -EIO;
    for (size_t i = 0; i < home->count; i++) {
        const struct inventory_shadow shadow = {home->shadows[i].copy, home->shadows[i].roster_path,
                                                begin_ns};

        condition_watch(home->sites[i]); /* The end of another mirror may have ended the watcher meanwhile. */
        if (condition_record(home->sites[i], generation, home->is_large ? &shadow : NULL, err) < 0)
            return site_blame(home->sites[i], -ESTALE, err);
    }
    return 0;
}

/* If the mirror fails to commit the slot, it gives it another salt. */
static int send_shadows(const struct home *home, struct site *sites, size_t count, struct err *err)
{
    const char *slot = slots_name(home->offer.flags & OFFER_SPARE);
    char salt[SCAN_SALT_SIZE];
    const int r = transfer_send_shadows(sites, count, slot, salt, err);

    for (size_t i = 0; i < home->count && home->is_large && r >= 0; i++)
        backlog_reset(home->shadows[i].roster_path, slot, scan_hash(salt));
    return r;
}

/* Returns the offer in the host's byte order. */
static int greet(const struct site *sites, size_t count, bool is_ordinary, struct offer *ret, struct err *err)
{
    struct greeting greeting = {.sites = hash_names(sites, count),
                                .flags = GREETING_GENERATIONS | (is_ordinary ? GREETING_ORDINARY : 0)};
    const size_t old_size = offsetof(struct offer, generation);
    struct offer offer = {0};
    int r = scan_read_boot_id(greeting.boot_id, err) ?: transfer_put(&greeting, sizeof greeting, err);

    r = r ?: transfer_get(&offer, old_size, err);
    if (r >= 0 && be64toh(offer.flags) & OFFER_GENERATIONS)
        r = transfer_get((char *)&offer + old_size, sizeof offer - old_size, err);
    *ret = (struct offer){be64toh(offer.digest),      be64toh(offer.flags),       be64toh(offer.generation),
                          be64toh(offer.spare_token), be64toh(offer.first_slice), be64toh(offer.end_slice)};
    return r;
}

int round_send(struct site *sites, size_t count, bool is_ordinary, struct err *err)
{
    _cleanup_(home_done) struct home home = {.shadows = xcalloc(count, sizeof *home.shadows),
                                             .sites = xcalloc(count, sizeof(struct site *)),
                                             .backlogs = xcalloc(count, sizeof *home.backlogs)};
    const struct offer *offer = &home.offer;
    struct shadow_result result = {0};
    enum round_kind kind;
    uint64_t generation = 0;
    bool has_changed;
    int r;

    local_copy_set_purpose(is_ordinary ? COPY_SPARE : COPY_FOR_LAST_ROUND);
    transfer_publish(&(struct transfer_progress){0});
    r = greet(sites, count, is_ordinary, &home.offer, err) ?: open_data(&home, sites, count, err);
    if (r >= 0 && is_ordinary)
        r = yield_shadows(&home, sites, count, err);
    for (size_t i = 0; i < count && r >= 0 && offer->flags & OFFER_FIRST; i++)
        condition_reset(&sites[i]);
    r = r ?: condition_check_generation(sites, count, offer->generation, &generation, err);
    r = r ?: shadows_survey(home.shadows, home.count, &result.digest, err);
    if (r < 0)
        return r;
    for (size_t i = 0; i < home.count; i++) {
        condition_watch(home.sites[i]);
        home.is_large = home.is_large || home.shadows[i].roster.count >= SHADOW_LARGE_COUNT;
    }
    has_changed = (offer->flags & OFFER_VERIFY && find_damage(&home)) || offer->flags & OFFER_COMPARE ||
                  offer->digest == 0 || offer->digest != result.digest || generation == 0;
    generation = condition_next_generation(generation);
    if (has_changed && copy_data(&home, sites, count, generation, &result, err) < 0)
        return -EIO;
    kind = !has_changed ? ROUND_UNCHANGED : home.sites[0]->backlog != NULL ? ROUND_LISTED : ROUND_FULL;
    r = transfer_put(&(struct verdict){htobe64(kind), htobe64(result.digest), htobe64(generation)},
                     SIZE_OF(struct verdict, offer->flags), err);
    if (r >= 0 && has_changed)
        r = send_shadows(&home, sites, count, err);
    transfer_publish(&(struct transfer_progress){.pause_ms = result.pause_ms});
    return r;
}

/* ---- the mirror ---- */

/* The sender's stamps and backlogs hold only if it was the last one to write, and has ended that round. */
static bool is_last_sender(const struct slots_note *note, const struct greeting *greeting)
{
    return note->sender[0] != '\0' && memcmp(note->sender, greeting->boot_id, SCAN_SALT_SIZE) == 0;
}

static int open_spare(struct slots *slots, const struct greeting *greeting, struct err *err)
{
    struct slots_note *note = &slots->note;

    for (size_t i = 0; i < ARRAY_SIZE(note->salts) && !is_last_sender(note, greeting); i++)
        if (file_read_head("/proc/sys/kernel/random/uuid", note->salts[i], SCAN_SALT_SIZE) < 0)
            return err_set(err, -EIO, "cannot read a random number");
    memset(note->sender, 0, sizeof note->sender);
    note->spare_moment_ms = 0;
    return slots_write_note(slots, err);
}

/* The slices before this one are due; 0: no comparison is in progress. */
static uint64_t due_slices(const struct slots_note *note, uint64_t moment_ms)
{
    const int64_t elapsed_ms = (int64_t)(moment_ms - note->compare_ms);

    return note->compare_ms == 0 || elapsed_ms < 0 ? 0
                                                   : MIN((uint64_t)elapsed_ms / SLICE_MS + 1, ROSTER_SLICES);
}

/* Returns the offer's flags. A note without a digest gets a new copy, and one without a sender new salts. */
static int prepare_offer(struct slots *slots, const struct site *sites, size_t count, struct err *err)
{
    const struct slots_note *note = &slots->note;
    const unsigned spare = slots->spare;
    const bool verifies =
        slots->is_last || now_ms() >= note->verify_ms || note->listed_count >= note->listed_max;

    if (verifies && slots_verify(slots, sites, count, !slots->is_last, err) < 0)
        return -EIO;
    if (slots->spare != spare) /* After a failed round, the leader asks for the copy's age. */
        return err_set(err, -ESTALE,
                       "its newest copy was changed there, so the previous one counts until the next round");
    return (int)slots->spare | OFFER_GENERATIONS | (verifies ? OFFER_VERIFY : 0) |
           (!slots->has_copy && slots->wall_ms == 0 ? OFFER_FIRST : 0);
}

/* A listed round may have hidden damage. So the spare slot catches up before the rounds become idle. */
static uint64_t offered_digest(const struct slots_note *note)
{
    return note->listed_count > 0 && note->spare_digest != note->digest ? 0 : note->digest;
}

static int negotiate(struct slots *slots, const struct site *sites, size_t count, uint64_t end_slice,
                     const struct greeting *greeting, struct verdict *verdict, struct err *err)
{
    const bool has_generations = greeting->flags & GREETING_GENERATIONS;
    int r = prepare_offer(slots, sites, count, err);
    const int flags = r | (end_slice > 0 ? OFFER_COMPARE : 0);
    const uint64_t sent = has_generations ? (uint64_t)flags : slots->spare;
    const uint64_t token =
        is_last_sender(&slots->note, greeting) ? slots_spare_token(slots, sites, count) : 0;

    if (r < 0)
        return r;
    if (greeting->sites != hash_names(sites, count))
        return err_set(err, -ESTALE, "its directories or volumes have changed during the round");
    if (flags & OFFER_COMPARE || (has_generations && slots->generation == 0))
        slots->note.digest = 0;
    r = transfer_put(&(struct offer){htobe64(offered_digest(&slots->note)), htobe64(sent),
                                     htobe64(slots->generation), htobe64(token),
                                     htobe64(slots->note.next_slice), htobe64(end_slice)},
                     SIZE_OF(struct offer, sent), err);
    r = r ?: transfer_get(verdict, SIZE_OF(struct verdict, sent), err);
    verdict->kind = be64toh(verdict->kind);
    slots->is_listed = verdict->kind == ROUND_LISTED && token != 0;
    if (slots->is_listed && slots->note.listed_count++ == 0)
        slots->note.verify_ms = MIN(slots->note.verify_ms, now_ms() + LISTED_MS_MAX);
    if (r >= 0 && verdict->kind != ROUND_UNCHANGED && !slots->is_listed && !(flags & OFFER_VERIFY))
        r = slots_verify(slots, sites, count, false, err);
    if (flags & OFFER_COMPARE && !slots->is_listed)
        slots->note.sender[0] = '\0';
    return r;
}

/* A copy with another tag is of no use as a spare: the leader has forgotten the migrations that it lacks. */
static void note_moment(struct slots_note *note, bool has_changed, uint64_t moment_ms, uint64_t tag)
{
    if (has_changed) {
        note->spare_moment_ms = note->moment_ms;
        note->spare_digest = note->digest;
    }
    if (!has_changed && note->spare_moment_ms != 0 && note->spare_digest == note->digest)
        note->spare_moment_ms = moment_ms;
    else if (tag != note->tag)
        note->spare_moment_ms = 0;
    note->moment_ms = moment_ms;
    note->tag = tag;
}

/* A full round has compared all slices. */
static void note_comparison(struct slots *slots, uint64_t end_slice)
{
    struct slots_note *note = &slots->note;

    note->next_slice = slots->is_listed ? end_slice % ROSTER_SLICES : 0;
    if (note->compare_ms == 0 || (end_slice > 0 && note->next_slice == 0))
        note->compare_ms = note->moment_ms + COMPARE_MS - end_slice * SLICE_MS;
}

static int receive_spare(struct slots *slots, struct site *sites, size_t count,
                         const struct greeting *greeting, struct err *err)
{
    int r = open_spare(slots, greeting, err);

    if (r < 0)
        return r;
    r = transfer_receive_slot(sites, count, slots_name(slots->spare), slots->note.salts[slots->spare],
                              slots->is_listed ? &slots->digests[slots->spare] : NULL, err);
    if (slots_note_space(sites, count, r))
        slots_give_up(sites, count, slots_name(slots->spare), NO_SPACE);
    return r;
}

/* Without a complete slot, the other one is no spare. */
static int yield_spare(struct slots *slots, const struct site *sites, size_t count, struct err *err)
{
    if (slots->has_copy && slots_must_yield(sites, count, slots_name(slots->spare))) {
        memset(slots->note.sender, 0, sizeof slots->note.sender);
        slots->note.spare_moment_ms = 0;
        if (slots_write_note(slots, err) < 0)
            return -EIO;
        slots_give_up(sites, count, slots_name(slots->spare), CLAIMED);
    }
    return slots_check_ceded(slots->id, err);
}

int round_receive(struct site *sites, size_t count, uint64_t tag, bool is_last, struct err *err)
{
    const uint64_t moment_ms = now_ms();
    struct greeting greeting = {0};
    struct verdict verdict = {0};
    struct slots slots;
    int r = slots_open(&slots, sites, count, err);
    const uint64_t end_slice = is_last ? 0 : due_slices(&slots.note, moment_ms);

    slots.is_last = is_last;
    r = r ?: transfer_get(&greeting, sizeof greeting, err);
    local_copy_set_purpose(greeting.flags & GREETING_ORDINARY ? COPY_SPARE : COPY_FOR_LAST_ROUND);
    if (r >= 0 && greeting.flags & GREETING_ORDINARY)
        r = yield_spare(&slots, sites, count, err);
    r = r ?: negotiate(&slots, sites, count, end_slice, &greeting, &verdict, err);
    if (r >= 0 && verdict.kind == ROUND_UNCHANGED && slots.note.digest == 0)
        return err_set(err, -EPROTO, "the other machine has sent an invalid order");
    if (r >= 0 && verdict.kind != ROUND_UNCHANGED)
        r = receive_spare(&slots, sites, count, &greeting, err);
    if (r < 0)
        return r;
    note_moment(&slots.note, verdict.kind != ROUND_UNCHANGED, moment_ms, tag);
    if (!is_last)
        note_comparison(&slots, end_slice);
    if (verdict.kind != ROUND_UNCHANGED)
        slots.generation = be64toh(verdict.generation) & TASK_NUMBER_MAX;
    transfer_publish(&(struct transfer_progress){
        .generation = slots.generation,
        .empty =
            slots_find_empty(sites, count, verdict.kind != ROUND_UNCHANGED ? slots.spare : !slots.spare)});
    if (verdict.kind == ROUND_UNCHANGED)
        return slots_write_note(&slots, err);
    /* The next round repairs the other slot. */
    slots.note.digest = slots.is_damaged || end_slice > 0 ? 0 : be64toh(verdict.digest);
    memcpy(slots.note.sender, greeting.boot_id, SCAN_SALT_SIZE);
    r = slots_commit(&slots, sites, count, err);
    (void)slots_note_space(sites, count, r);
    return r;
}

int round_describe_copy(struct site *sites, size_t count, bool may_swap, struct err *err)
{
    struct slots slots;

    for (size_t i = 0; i < count; i++) /* A revert asks for the copy of another move. */
        sites[i].move_id = sites[i].mirror_id;
    if (slots_open(&slots, sites, count, err) < 0 || slots_verify(&slots, sites, count, may_swap, err) < 0)
        return -EIO;
    transfer_publish(&(struct transfer_progress){
        .generation = slots.generation,
        .is_damaged = slots.is_damaged,
        .lacks_space = slots_lack_space(slots.id),
        .has_copy = slots.has_copy || slots_have_old_data(sites, count),
        .age_ms = slots.note.moment_ms != 0 ? now_ms() - slots.note.moment_ms + 1 : 0,
        .copy_wall_ms = slots.wall_ms,
        .tag = slots.note.tag,
        .empty = slots_find_empty(sites, count, !slots.spare),
    });
    return 0;
}
