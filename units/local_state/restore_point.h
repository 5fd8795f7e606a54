/* SPDX-License-Identifier: Apache-2.0 */
/* RollbackWithState= and RollbackExclude= of [X-Fleet] (fleet.unit(5)). Plain data:
 * raftstore/registry/restore_points/points.h acts on it. */
#pragma once

#include <stdbool.h>

#include "base/err.h"
#include "base/str.h"

struct requirements;

struct point_rules {
    bool is_wanted;          /* RollbackWithState=yes */
    struct strlist excluded; /* The words of RollbackExclude=. */
};

/* The parsers for the table in options.h. */
const char *point_parse_wanted(struct requirements *r, const char *value);
const char *point_parse_excluded(struct requirements *r, const char *value);

/* Refuses options that need old and new copies at the same time: -EINVAL. */
int point_rules_check(const struct requirements *r, struct err *err);

/* Whether a word of RollbackExclude= covers this data (struct state_rules) of this unit. */
bool point_word_excludes(const char *word, const char *unit, const char *data);
bool point_words_exclude(const struct strlist *words, const char *unit, const char *data);
