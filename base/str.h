/* SPDX-License-Identifier: Apache-2.0 */
/* Strings: a growing buffer, lists, and a few functions that the C library lacks. */
#pragma once

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <string.h>

static inline bool streq(const char *a, const char *b)
{
    return strcmp(a, b) == 0;
}

bool str_has_prefix(const char *s, const char *prefix);
bool str_has_suffix(const char *s, const char *suffix);

/* Returns the index of 'word' in the table, or -1. For tables that are indexed by an enum; NULL entries are
 * skipped. */
#define STR_INDEX(table, word) str_index(table, sizeof(table) / sizeof((table)[0]), word)
int str_index(const char *const *table, size_t count, const char *word);

/* How many letters must be changed, added, removed or swapped with a neighbour to turn 'a' into 'b'. Ignores
 * case and everything that is no letter. Only the first STR_DISTANCE_MAX letters count. */
#define STR_DISTANCE_MAX 64
unsigned str_distance(const char *a, const char *b);

/* For finding the name that a misspelled 'word' means: whether 'name' is similar enough, and more similar
 * than the best one before. '*least' is the smallest distance so far, at first UINT_MAX, and is updated. */
bool str_is_nearer(const char *word, const char *name, unsigned *least);

/* A growing string. All zero is an empty one; then 'text' is NULL. */
struct strbuf {
    char *text; /* Ends in a NUL that 'size' does not count. */
    size_t size, capacity;
};

void strbuf_add(struct strbuf *b, const char *s);
void strbuf_add_bytes(struct strbuf *b, const void *bytes, size_t size);
void strbuf_addf(struct strbuf *b, const char *format, ...) __attribute__((format(printf, 2, 3)));
char *strbuf_take(struct strbuf *b); /* Never NULL. The buffer is empty afterwards. */
void strbuf_done(struct strbuf *b);

/* A list of owned strings. All zero is an empty one. */
struct strlist {
    char **items;
    size_t count, capacity;
};

void strlist_add(struct strlist *l, const char *s);                /* Adds a copy. */
void strlist_copy(struct strlist *to, const struct strlist *from); /* Replaces what was in 'to'. */
void strlist_take(struct strlist *l, char *s);                     /* Takes over 's'. */
bool strlist_has(const struct strlist *l, const char *s);
bool strlist_has_all(const struct strlist *l, const struct strlist *items);
/* In any order. The lists have no duplicates. */
bool strlist_has_same(const struct strlist *a, const struct strlist *b);
void strlist_remove(struct strlist *l, const char *s);           /* Removes every 's'. */
void strlist_sort(struct strlist *l);                            /* By bytes. */
bool strlist_sorted_has(const struct strlist *l, const char *s); /* After strlist_sort(). */
void strlist_done(struct strlist *l);
/* Splits at every 'separator'. Removes surrounding blanks, and skips empty parts. */
void strlist_add_split(struct strlist *l, const char *s, char separator);
/* The items with 'separator' between them. The caller owns the text. */
char *strlist_join(const struct strlist *l, const char *separator);
/* "a, b and 3 more", with the first 'max' items. Never NULL. The caller owns it. */
char *strlist_join_first(const struct strlist *l, size_t max);
