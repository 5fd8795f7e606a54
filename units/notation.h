/* SPDX-License-Identifier: Apache-2.0 */
/* How a message names options to a user who has not written the unit file, but something from which a program
 * has made it. The author of a message marks each option in its format, so no finished sentence is searched
 * or edited:
 *
 *     "`FailoverMaxLossSec=` needs a mirror: add `MirrorIntervalSec=%s`" FOR_UNIT_FILES(" to [X-Fleet]")
 *
 * Only the format has marks; a backtick in an argument is text. A notation that is NULL is that of unit
 * files, which prints the marked words as they are. The caller owns each result. Pure. */
#pragma once

#include <stdarg.h>

#include "base/err.h"
#include "base/str.h"

struct notation {
    /* The option with these values, as the user would write it. Without values, its name. */
    char *(*spell)(const char *option, const struct strlist *values);

    /* The user's name for one of the files that are sent with the unit. */
    char *(*name_file)(const char *path);
};

/* Words of a format that other notations leave out. */
#define FOR_UNIT_FILES(words) "`|" words "`"

char *notation_format(const struct notation *notation, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
char *notation_vformat(const struct notation *notation, const char *format, va_list ap)
    __attribute__((format(printf, 2, 0)));

/* The same for a static text with marks, in which "%" has no meaning. NULL gives NULL. */
char *notation_text(const struct notation *notation, const char *marked);

/* Like err_set() with -EINVAL. */
int notation_refuse(const struct notation *notation, struct err *err, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* "A=b and A=c on two lines". */
char *notation_lines(const struct notation *notation, const char *option, const struct strlist *values);

/* 'path' is relative to the unit's directory. */
char *notation_file(const struct notation *notation, const char *path);
