/* SPDX-License-Identifier: Apache-2.0 */
/* The written unit: the file that systemd reads. It is the stored unit file with the additions of the steps
 * (step.h). They are in the file itself, because a drop-in would cost a reload of systemd. Pure.
 *
 * A unit without additions is written exactly as it is stored. Any other begins with two comment lines. They
 * name the revision and its tokens for the next fleetd, and have a checksum that shows an edit. */
#pragma once

#include <stddef.h>

#include "base/err.h"
#include "base/str.h"
#include "units/file.h"

/* All zero: nothing is added. */
struct written_unit {
    char *text;                 /* Replaces the stored text; NULL: nothing does. */
    char *directory;            /* Replaces %Y; NULL: nothing does. */
    struct unit_file *defaults; /* Before the unit's own options; NULL: none. */
    struct unit_file *added;    /* After them; NULL: none. */
};

void written_unit_done(struct written_unit *unit);

void written_unit_set_text(struct written_unit *unit, const char *text);
void written_unit_set_directory(struct written_unit *unit, const char *directory);

/* Adds an option after the unit's own ones, so that it wins. The value is in systemd's syntax. */
void written_unit_add(struct written_unit *unit, const char *section, const char *name, const char *format,
                      ...) __attribute__((format(printf, 4, 5)));

/* Adds an option before the unit's own ones, so that they win. */
void written_unit_add_default(struct written_unit *unit, const char *section, const char *name,
                              const char *format, ...) __attribute__((format(printf, 4, 5)));

/* Makes the file from the stored text. 'tokens' are single words. The caller owns *ret. Fails if the result
 * is too large, or if an added value would be read as two lines. */
int written_unit_render(const struct written_unit *unit, const char *text, size_t size,
                        const struct strlist *tokens, char **ret, struct err *err);

/* The hash of the revision from which the file was written. An edited file gets a hash of its own. */
void written_unit_hash(const char *text, size_t size, char ret[static UNIT_HASH_SIZE]);

/* Appends the tokens of a written file. 'text' may be NULL. */
void written_unit_tokens(const char *text, size_t size, struct strlist *tokens);

/* Appends the rest of each token that begins with 'prefix', such as "STEP:". */
void written_unit_select(const struct strlist *tokens, const char *prefix, struct strlist *ret);

/* Replaces the specifiers %LETTER in 'text' by the values with the same index. The caller owns the result. */
char *written_unit_expand(const char *text, const char *letters, const char *const *values);
