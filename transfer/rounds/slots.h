/* SPDX-License-Identifier: Apache-2.0 */
/* What a host keeps for a mirror (docs/design/mirrors.md). The work directory of each site (site.h) has:
 *
 *      on the home:    shadow
 *      on the mirror:  0 and 1, the slots
 *
 * One record on the disk says which slot is complete, for all sites at once. A round writes only to the other
 * one, the spare slot. The copy's age is in a note in /run, so it is unknown after a boot. */
#pragma once

#include "transfer/site.h"
#include "transfer/trees/scan.h"

#define SITE_SHADOW "shadow"

struct slots_note {
    uint64_t moment_ms; /* The complete copy has all that was written until then; 0: unknown. */
    uint64_t digest;    /* Of the home's data at that moment (shadow.h). */
    uint64_t tag;       /* MoveTask.tag */
    /* For the sender's stamps of each slot. A new salt makes it compare all contents. */
    char salts[2][SCAN_SALT_SIZE];
    char sender[SCAN_SALT_SIZE]; /* The boot id of the last one; "": its round has not ended. */
    /* A note of version 3.1 ends here. */
    uint64_t
        spare_moment_ms; /* The spare slot is a whole copy of this moment, with the same tag; 0: it is not. */
    uint64_t spare_digest; /* Of the home's data at that moment. */
    uint64_t verify_ms;    /* When a round next searches the copies for damage. */
    uint64_t listed_max;   /* It also does so after this many listed rounds. */
    uint64_t listed_count; /* The listed rounds since the last search. */
    uint64_t next_slice;   /* Of the comparison of all contents (roster.h). */
    uint64_t compare_ms;   /* When that comparison begins, or has begun. */
};

struct slots {
    uint64_t id;
    unsigned spare;
    bool has_copy;       /* The other slot is complete. */
    uint64_t wall_ms;    /* The copy is not older than this. Only for people. */
    uint64_t generation; /* Of the copy (condition.h); 0: it has none. */
    uint64_t digests[2]; /* Of the entries in each slot; 0: unknown. */
    bool is_damaged;     /* slots_verify() has found the complete slot changed. */
    bool is_listed; /* This round changes only listed paths, and keeps the spare slot's digest up to date. */
    bool is_last;   /* As in round_receive(). */
    struct slots_note note;
};

/* Locates the sites, whose 'move_id' is that of the mirror. */
int slots_open(struct slots *slots, struct site *sites, size_t count, struct err *err);
const char *slots_name(unsigned slot);
int slots_write_note(const struct slots *slots, struct err *err);
uint64_t slots_generation(uint64_t id);

/* Identifies the spare slot as its last sender has left it: scan_hash() of its salt, plus the key of each
 * site in it. 0: that is unknown. */
uint64_t slots_spare_token(const struct slots *slots, const struct site *sites, size_t count);
uint64_t slots_site_key(const struct site *site);
/* Opens a slot or a shadow, as site_open_at() does. */
int slots_open_copy(const struct site *site, uint64_t id, const char *name);

/* If a slot has changed since its round, the next round compares all contents. A damaged copy has no moment.
 * With 'may_swap', a whole copy in the spare slot becomes the complete one instead. */
int slots_verify(struct slots *slots, const struct site *sites, size_t count, bool may_swap, struct err *err);

/* The sites that have no entry in this slot, by move_task_directory_bit(). */
uint64_t slots_find_empty(const struct site *sites, size_t count, unsigned slot);
/* Refuses a received copy that is empty and not vouched for, if the site's mirror has data here. */
int slots_check_copy(const struct site *site, int copy, struct err *err);
/* Makes the spare slot the complete one. It has the sites with 'is_complete'. */
int slots_commit(struct slots *slots, struct site *sites, size_t count, struct err *err);

/* Whether the last round that has tried to write here has failed for lack of space. */
bool slots_lack_space(uint64_t id);
/* Records and returns that, from the result of a round's writes. */
bool slots_note_space(const struct site *sites, size_t count, int result);

/* The next two are for the shadows or the spare slots, by their name. The first one says whether a needed
 * write waits for their space. The second one deletes them, after their note or roster has forgotten them. */
bool slots_must_yield(const struct site *sites, size_t count, const char *name);
void slots_give_up(const struct site *sites, size_t count, const char *name, const char *reason);
/* Fails with -ENOSPC for a while after slots_must_yield() was true, so that no round takes the space back. */
int slots_check_ceded(uint64_t id, struct err *err);

/* Creates or updates the directory 'name' in 'work' for a copy that is about to be received, from the site's
 * complete slot, so that no data is sent twice. It stays empty or incomplete if that fails. 'only' is as in
 * scan_list(). */
void slots_seed(const struct site *site, int work, const char *name, const struct strlist *only);

/* The next three end the host's role as a mirror. A failover makes the complete slot its own complete copy,
 * or the old copy of the failover that 'mirror_id' names. Returns 1 if it has found a mirror's files. */
int slots_take(struct site *sites, size_t count, struct err *err);
/* A new home keeps one slot as its shadow. Returns the shadow's descriptor, and whether it is new. */
int slots_open_shadow(const struct site *site, bool *ret_is_new, struct err *err);
/* Deletes the shadows, too. */
int slots_delete(struct site *sites, size_t count, struct err *err);

/* MOVE_TASK_TRIM, and its part after slots_open(). They delete the shadows. They delete a site's spare slot
 * only if the site has the complete one, and that is as its round has left it. */
int slots_trim(struct site *sites, size_t count, struct err *err);
int slots_delete_spares(const struct slots *slots, const struct site *sites, size_t count, struct err *err);

/* Locates the sites, and fails if slots_delete() would delete the only copy of one. */
int slots_check_spare(struct site *sites, size_t count, struct err *err);

/* The old home of a move to the mirror becomes the mirror, and its data the complete slot. */
int slots_adopt(struct site *sites, size_t count, struct err *err);

/* Whether the sites' 'mirror_id' is that of a failover which has put all their data aside. After
 * slots_open(). */
bool slots_have_old_data(const struct site *sites, size_t count);
