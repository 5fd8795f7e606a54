/* SPDX-License-Identifier: Apache-2.0 */
/* White space, quoting and characters as Go defines them: the first fleet was written in Go, and its rules
 * and messages depend on that (tests/COMPATIBILITY.md, rows 2.x). Internal to units/. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/str.h"

/* The size of the white-space character (unicode.IsSpace) that begins at 'p', or that ends just before
 * 'end'; 0: there is none. */
size_t text_space(const char *p, const char *end);
size_t text_space_before(const char *p, const char *end);

/* Moves both ends inwards, past white space (strings.TrimSpace). */
void text_trim(const char **p, const char **end);

/* Reads the digits from 'p' into *ret. Returns whether they are a number up to 'max' that reaches to 'end'.
 */
bool text_number(const char *p, const char *end, unsigned max, unsigned *ret);

/* Quotes a string like fmt's %q ("..."); text_quote_rune() quotes only its first character ('x').
 * Characters outside ASCII count as printable, except controls and blanks. The caller owns the result. */
char *text_quote(const char *s);
char *text_quote_rune(const char *s);

/* Appends the words of a value as systemd splits it, without its quotes and escapes. With 'has_variables',
 * "$$" stands for "$". */
void text_split_words(const char *p, bool has_variables, struct strlist *ret);

/* 'words' are separated by spaces. text_find_nearer() replaces *best by a copy of the one that a misspelled
 * 'word' most likely means, if str_is_nearer() accepts any. */
bool text_has_word(const char *words, const char *word);
void text_find_nearer(const char *words, const char *word, unsigned *least, char **best);

/* A number from a macro as a string literal. */
#define TEXT_OF(value)       #value
#define TEXT_OF_VALUE(macro) TEXT_OF(macro)
