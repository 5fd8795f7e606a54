/* SPDX-License-Identifier: Apache-2.0 */
/* A unit file as a list of options, in the grammar of the first fleet (tests/COMPATIBILITY.md, rows 2.3 and
 * 2.6). The serialised text is what is stored, hashed, shown by `fleetctl cat` and written on hosts.
 *
 * Some lists of options would be read differently from their own text, so unit_file_check() refuses them
 * before they are stored. Text that has passed it parses to the same options again, with two exceptions
 * that the first fleet made, too: white space around a value is lost, and a value that ends in a backslash
 * absorbs the next line if that is no option of systemd or fleet. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/cleanup.h"
#include "base/err.h"

#define UNIT_FILE_SIZE_MAX    (256 * 1024) /* Bytes of text. One line may take all of them. */
#define UNIT_FILE_SECTION_MAX 2048         /* The name of a section has fewer bytes (row 2.3). */
#define UNIT_FILE_OPTIONS_MAX 4096

/* The longest line, without its newline, that the first fleet accepted, and that hosts below
 * FEATURE_LEVEL_LINES accept. */
#define UNIT_FILE_OLD_LINE_MAX 2047

#define UNIT_HASH_SIZE 41 /* 40 hex digits of SHA-1 and a NUL. */

struct unit_option {
    char *section, *name, *value; /* Owned; never NULL, may be "". */
    unsigned line;                /* The line of the parsed text where it begins; 0: it was not parsed. */
};

struct unit_file {
    struct unit_option *options; /* In file order. */
    size_t count, capacity;
    const struct notation *notation; /* For the messages about it (notation.h). Static; NULL: its own. */
};

struct unit_file *unit_file_new(void);
void unit_file_free(struct unit_file *file);
DEFINE_FREEP(struct unit_file, unit_file)

/* Parses text from a file or a client. The caller owns *ret. Returns -EINVAL, with "line N: why", if it is
 * no unit file, and -E2BIG if it exceeds a limit. Text without any section gives no options. A NUL byte is
 * refused in everything that would be kept. Text that is not UTF-8 is kept as it is. */
int unit_file_parse(const char *text, size_t size, struct unit_file **ret, struct err *err);

/* Whether a line is longer than UNIT_FILE_OLD_LINE_MAX. */
bool unit_file_has_long_line(const char *text, size_t size);

/* Appends an option, as the API receives it. Copies the strings. */
void unit_file_add(struct unit_file *file, const char *section, const char *name, const char *value);

/* Frees the strings of an option that the caller takes out of its file. */
void unit_option_done(struct unit_option *option);

/* Removes all lines of an option; with 'name' NULL, the whole section. */
void unit_file_remove(struct unit_file *file, const char *section, const char *name);

/* Returns the file's text (tests/COMPATIBILITY.md, row 2.6): all options of a section are under its first
 * header. Never NULL; the caller owns it. *ret_size, if not NULL, is its length. */
char *unit_file_serialize(const struct unit_file *file, size_t *ret_size);

/* Refuses options that would be read differently from their own text, with the two exceptions above: for
 * example a value with a newline or carriage return that would smuggle in a second option, a backslash that
 * would swallow the next one, or a name or section with a character that ends it. Returns -EINVAL with a
 * text, or -E2BIG if a limit is exceeded. */
int unit_file_check(const struct unit_file *file, struct err *err);

/* The next option behind 'after' with this section and name, or NULL. With 'after' NULL, the first one. A
 * section or name that is NULL matches any. */
const struct unit_option *unit_file_next(const struct unit_file *file, const char *section, const char *name,
                                         const struct unit_option *after);

/* Declares 'option', and visits those options. The loop must not add or remove any. */
/* NOLINTBEGIN(bugprone-macro-parentheses): the argument is a declarator. */
#define UNIT_OPTION_FOREACH(option, file, section, name) \
    for (const struct unit_option *option = NULL; (option = unit_file_next(file, section, name, option));)
/* NOLINTEND(bugprone-macro-parentheses) */

/* The first value of an option, or NULL. 'section' and 'name' match as above. Borrowed. */
const char *unit_file_get(const struct unit_file *file, const char *section, const char *name);

/* The last value of an option, which is the one that systemd uses; "": there is none. Borrowed. */
const char *unit_file_last(const struct unit_file *file, const char *section, const char *name);

/* The SHA-1 of the serialised text, in lower-case hex: it identifies the unit's content. */
void unit_hash(const char *text, size_t size, char ret[static UNIT_HASH_SIZE]);
