/* SPDX-License-Identifier: Apache-2.0 */
/* One revision of a unit file or template, as the leader stores it or as it is written on this host
 * (prepare/written_unit.h). It never changes. Equal revisions are one object, so the instances of a template
 * share it, and a comparison of pointers compares the contents.
 *
 * The options are parsed at their first use. They take several times the memory of the text, so an idle agent
 * frees them. All functions but those for pins take NULL for "no revision". Pure. */
#pragma once

#include <uthash.h>

#include "base/str.h"
#include "units/file.h"

/* All zero: there are none. */
struct revisions {
    struct revision *by_text;
    uint64_t parse_count;       /* How often a text was parsed. */
    struct option_block *block; /* Takes the next parsed options; NULL: none. */
    bool can_trim;              /* revisions_trim() may have something to free. */
};

struct revision {
    struct revisions *all;
    UT_hash_handle hh;
    struct strlist tokens;      /* "STEP:TOKEN", from the header of a written unit: ports, credentials, ... */
    struct unit_file *file;     /* Use revision_file(). */
    struct option_block *block; /* Holds 'file'. */
    size_t size;
    unsigned references, pins;
    bool is_parsed;
    char hash[UNIT_HASH_SIZE]; /* Of the stored text. */
    char text[];               /* A NUL follows its 'size' bytes. */
};

/* Returns a new reference; NULL if 'text' is NULL. If 'hash' is NULL, written_unit_hash() finds it. */
struct revision *revision_get(struct revisions *all, const char *hash, const char *text, size_t size);
void revision_release(struct revision *revision);

static inline void revision_releasep(struct revision **revision)
{
    revision_release(*revision);
}

/* Releases *holder, and moves the reference 'revision' there. */
void revision_replace(struct revision **holder, struct revision *revision);

/* The options, valid until revisions_trim(). NULL: the text is no unit file, which systemd will report. */
const struct unit_file *revision_file(struct revision *revision);

/* Frees the options of all revisions that are not pinned. */
void revisions_trim(struct revisions *all);
void revision_pin(struct revision *revision);
void revision_unpin(struct revision *revision);

/* Without a revision, these are empty. */
const char *revision_hash(const struct revision *revision);
const struct strlist *revision_tokens(const struct revision *revision);

bool revision_has_hash(const struct revision *revision, const char *hash);
bool revision_contains(const struct revision *revision, const char *text);
