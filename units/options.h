/* SPDX-License-Identifier: Apache-2.0 */
/* The table of [X-Fleet] options: one row has all that fleet knows of an option. requirements.c reads a unit
 * file by this table. A new option needs a value in enum xfleet_option, a row, and a parser. */
#pragma once

#include "units/requirements.h"

/* How a line is split into the values that the parser gets. Stored units must keep their meaning, so the
 * syntax of an option never changes. */
enum xfleet_syntax {
    /* The first fleet's: values in quotes (xfleet_split()), with specifiers replaced. They count for
     * REQUIREMENTS_SIZE_MAX and REQUIREMENTS_VALUES_MAX. */
    XFLEET_QUOTED,
    XFLEET_PATTERNS, /* The same, and each value is split at white space. */
    XFLEET_VERBATIM, /* One value, as it stands. */
    XFLEET_LINE,     /* One value, with continuation lines joined. */
    /* Specifiers are replaced, then the line is split into words. It counts for PLACEMENT_SIZE_MAX. */
    XFLEET_WORDS,
    XFLEET_ONE_WORD, /* The same, but a second word is an error. */
    /* The line is split into words, then specifiers are replaced. A word that depends on the instance is
     * skipped until the instance is known. */
    XFLEET_INSTANCE_WORDS,
};

struct xfleet_row {
    const char *name;
    const char *old_name; /* A deprecated spelling, or NULL. */
    enum xfleet_syntax syntax;
    /* Reads one value. Returns NULL, or a static text that says what is wrong with the value. It may have the
     * marks of notation.h. */
    const char *(*parse)(struct requirements *r, const char *value);
    enum requirements_era era;
    bool is_list;       /* Each line adds values. Otherwise one line counts, and a drop-in replaces it. */
    bool names_machine; /* MachineID= or a deprecated form of it. Of all their lines, one counts. */
    bool names_units;   /* Its values may be names of units. fleetctl translates those of Quadlet files. */
    bool for_instances; /* It has an effect only among the instances of a template. */
    bool restricts;     /* It decides on which machines a job fits, so it is part of the job queue's key. */
    /* Only for an option that is checked when a unit is placed, and not afterwards: whether a rollout from
     * 'before' to 'after' must check it again. */
    bool (*is_stricter)(const struct requirements *before, const struct requirements *after);
};

const struct xfleet_row *xfleet_row(enum xfleet_option option);

/* What 'r' requires of the metadata with this key. Adds an empty entry if there is none. */
struct requirements_metadata *xfleet_metadata(struct requirements *r, const char *key, size_t key_size);

bool xfleet_find(const char *name, enum xfleet_option *ret);

/* The option that a misspelled 'name' ("Machinemetadata", "Conflict") most likely means, or NULL. Static. */
const char *xfleet_resembles(const char *name);
