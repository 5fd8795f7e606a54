/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/str.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"

bool str_has_prefix(const char *s, const char *prefix)
{
    return strncmp(s, prefix, strlen(prefix)) == 0;
}

bool str_has_suffix(const char *s, const char *suffix)
{
    size_t n = strlen(s), m = strlen(suffix);

    return n >= m && memcmp(s + n - m, suffix, m) == 0;
}

int str_index(const char *const *table, size_t count, const char *word)
{
    for (size_t i = 0; i < count; i++)
        if (table[i] != NULL && streq(table[i], word))
            return (int)i;
    return -1;
}

#define SLIPS_MAX 2u /* The most wrong letters in a word that is still recognised. */

/* Copies the letters of 's' in lower case. Returns their number. */
static size_t letters(const char *s, char ret[static STR_DISTANCE_MAX])
{
    size_t count = 0;

    for (; *s != '\0' && count < STR_DISTANCE_MAX; s++)
        if (isalpha((unsigned char)*s))
            ret[count++] = (char)tolower((unsigned char)*s);
    return count;
}

static unsigned least(unsigned a, unsigned b)
{
    return a < b ? a : b;
}

/* The optimal string alignment distance: Levenshtein's table with one more rule for two swapped
 * neighbours. */
unsigned str_distance(const char *a, const char *b)
{
    char x[STR_DISTANCE_MAX], y[STR_DISTANCE_MAX];
    size_t x_size = letters(a, x), y_size = letters(b, y);
    unsigned table[STR_DISTANCE_MAX + 1][STR_DISTANCE_MAX + 1];

    for (size_t i = 0; i <= x_size; i++)
        table[i][0] = (unsigned)i;
    for (size_t j = 0; j <= y_size; j++)
        table[0][j] = (unsigned)j;
    for (size_t i = 1; i <= x_size; i++)
        for (size_t j = 1; j <= y_size; j++) {
            table[i][j] = least(least(table[i - 1][j], table[i][j - 1]) + 1,
                                table[i - 1][j - 1] + (x[i - 1] != y[j - 1]));
            if (i > 1 && j > 1 && x[i - 1] == y[j - 2] && x[i - 2] == y[j - 1])
                table[i][j] = least(table[i][j], table[i - 2][j - 2] + 1);
        }
    return table[x_size][y_size];
}

bool str_is_nearer(const char *word, const char *name, unsigned *least)
{
    unsigned distance = str_distance(word, name);

    if (distance >= *least || distance > SLIPS_MAX || 2 * distance >= strlen(word))
        return false;
    *least = distance;
    return true;
}

void strbuf_add_bytes(struct strbuf *b, const void *bytes, size_t size)
{
    GROW(b->text, b->capacity, b->size + size + 1);
    if (size > 0)
        memcpy(b->text + b->size, bytes, size);
    b->size += size;
    b->text[b->size] = '\0';
}

void strbuf_add(struct strbuf *b, const char *s)
{
    strbuf_add_bytes(b, s, strlen(s));
}

void strbuf_addf(struct strbuf *b, const char *format, ...)
{
    _cleanup_(freep) char *s = NULL;
    va_list ap;

    va_start(ap, format);
    s = xvasprintf(format, ap);
    va_end(ap);
    strbuf_add(b, s);
}

char *strbuf_take(struct strbuf *b)
{
    char *s = b->text != NULL ? b->text : xstrdup("");

    *b = (struct strbuf){0};
    return s;
}

void strbuf_done(struct strbuf *b)
{
    free(b->text);
    *b = (struct strbuf){0};
}

void strlist_take(struct strlist *l, char *s)
{
    GROW(l->items, l->capacity, l->count + 1);
    l->items[l->count++] = s;
}

void strlist_add(struct strlist *l, const char *s)
{
    strlist_take(l, xstrdup(s));
}

bool strlist_has(const struct strlist *l, const char *s)
{
    for (size_t i = 0; i < l->count; i++)
        if (streq(l->items[i], s))
            return true;
    return false;
}

bool strlist_has_all(const struct strlist *l, const struct strlist *items)
{
    for (size_t i = 0; i < items->count; i++)
        if (!strlist_has(l, items->items[i]))
            return false;
    return true;
}

bool strlist_has_same(const struct strlist *a, const struct strlist *b)
{
    return a->count == b->count && strlist_has_all(b, a);
}

void strlist_remove(struct strlist *l, const char *s)
{
    size_t kept = 0;

    for (size_t i = 0; i < l->count; i++) {
        if (streq(l->items[i], s))
            free(l->items[i]);
        else
            l->items[kept++] = l->items[i];
    }
    l->count = kept;
}

static int compare_strings(const void *a, const void *b)
{
    return strcmp(*(char *const *)a, *(char *const *)b);
}

void strlist_sort(struct strlist *l)
{
    if (l->count > 1)
        qsort(l->items, l->count, sizeof *l->items, compare_strings);
}

bool strlist_sorted_has(const struct strlist *l, const char *s)
{
    return l->count > 0 && bsearch(&s, l->items, l->count, sizeof *l->items, compare_strings) != NULL;
}

void strlist_done(struct strlist *l)
{
    for (size_t i = 0; i < l->count; i++)
        free(l->items[i]);
    free(l->items);
    *l = (struct strlist){0};
}

void strlist_copy(struct strlist *to, const struct strlist *from)
{
    strlist_done(to);
    for (size_t i = 0; i < from->count; i++)
        strlist_add(to, from->items[i]);
}

void strlist_add_split(struct strlist *l, const char *s, char separator)
{
    while (*s != '\0') {
        const char *end = strchrnul(s, separator), *next = *end != '\0' ? end + 1 : end;

        while (s < end && (*s == ' ' || *s == '\t'))
            s++;
        while (end > s && (end[-1] == ' ' || end[-1] == '\t'))
            end--;
        if (end > s)
            strlist_take(l, xstrndup(s, (size_t)(end - s)));
        s = next;
    }
}

char *strlist_join_first(const struct strlist *l, size_t max)
{
    struct strbuf text = {0};

    for (size_t i = 0; i < l->count && i < max; i++)
        strbuf_addf(&text, "%s%s", i > 0 ? ", " : "", l->items[i]);
    if (l->count > max)
        strbuf_addf(&text, " and %zu more", l->count - max);
    return strbuf_take(&text);
}

char *strlist_join(const struct strlist *l, const char *separator)
{
    struct strbuf text = {0};

    for (size_t i = 0; i < l->count; i++)
        strbuf_addf(&text, "%s%s", i > 0 ? separator : "", l->items[i]);
    return strbuf_take(&text);
}
