/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/schedule/cron.h"

#include <ctype.h>
#include <stdint.h>
#include <stdlib.h>
#include <strings.h>

#include "base/alloc.h"
#include "base/cleanup.h"

#define NAME_SIZE 3

enum { MINUTE, HOUR, DAY, MONTH, WEEKDAY, FIELD_COUNT };

static const struct field {
    unsigned least, most;
    const char *names; /* Of the numbers from 'least' on, NAME_SIZE letters each. */
} fields[FIELD_COUNT] = {
    [MINUTE] = {0, 59, ""},
    [HOUR] = {0, 23, ""},
    [DAY] = {1, 31, ""},
    [MONTH] = {1, 12, "JanFebMarAprMayJunJulAugSepOctNovDec"},
    [WEEKDAY] = {0, 7, "SunMonTueWedThuFriSatSun"},
};

/* ---- reading ---- */

static bool read_number(const char **text, unsigned *ret)
{
    const size_t digits = strspn(*text, "0123456789");

    if (digits == 0 || digits > 2)
        return false;
    *ret = (unsigned)strtoul(*text, NULL, 10);
    *text += digits;
    return true;
}

static bool read_value(const char **text, const struct field *field, unsigned *ret)
{
    for (size_t i = 0; i < strlen(field->names) / NAME_SIZE; i++) {
        if (strncasecmp(*text, field->names + i * NAME_SIZE, NAME_SIZE) == 0) {
            *text += NAME_SIZE;
            *ret = field->least + (unsigned)i;
            return true;
        }
    }
    return read_number(text, ret) && *ret >= field->least && *ret <= field->most;
}

static bool skip(const char **text, char c)
{
    const bool found = **text == c;

    *text += found;
    return found;
}

/* Returns a set in which bit N stands for the number N; 0: the field is invalid. */
static uint64_t parse_field(const char *text, const struct field *field)
{
    uint64_t set = 0;

    do {
        unsigned first = field->least, last = field->most, step = 1;

        if (!skip(&text, '*')) {
            if (!read_value(&text, field, &first))
                return 0;
            last = *text == '/' ? last : first;
            if (skip(&text, '-') && !read_value(&text, field, &last))
                return 0;
        }
        if (first > last || (skip(&text, '/') && (!read_number(&text, &step) || step == 0)))
            return 0;
        for (unsigned n = first; n <= last; n += step)
            set |= UINT64_C(1) << n;
    } while (skip(&text, ','));
    return *text == '\0' ? set : 0;
}

/* ---- writing ---- */

static bool has(uint64_t set, unsigned n)
{
    return (set >> n & 1) != 0;
}

/* Writes "05,07..09", or the same with 'names'. */
static void add_ranges(struct strbuf *to, uint64_t set, const char *names)
{
    const size_t start = to->size;

    for (unsigned n = 0; n < 63; n++) {
        const bool follows = n > 0 && has(set, n - 1);

        if (!has(set, n) || (follows && has(set, n + 1)))
            continue;
        if (to->size > start)
            strbuf_add(to, follows ? ".." : ",");
        if (names != NULL)
            strbuf_add_bytes(to, names + (size_t)n * NAME_SIZE, NAME_SIZE);
        else
            strbuf_addf(to, "%02u", n);
    }
}

/* The caller owns the text. */
static char *numbers_text(uint64_t set, const struct field *field)
{
    const unsigned first = (unsigned)__builtin_ctzll(set);
    const uint64_t rest = set & (set - 1);
    const unsigned step = rest != 0 ? (unsigned)__builtin_ctzll(rest) - first : 0;
    struct strbuf text = {0};
    uint64_t series = 0;

    for (unsigned n = first; step > 0 && n <= field->most; n += step)
        series |= UINT64_C(1) << n;
    if (series == set && step == 1 && first == field->least)
        return xstrdup("*");
    if (series == set && step > 1)
        return xasprintf("%u/%u", first, step);
    add_ranges(&text, set, NULL);
    return strbuf_take(&text);
}

/* 'days' and 'weekdays' may be 0: any. */
static void add_expression(const uint64_t *sets, uint64_t days, uint64_t weekdays, struct strlist *to)
{
    _cleanup_(freep) char *minute = numbers_text(sets[MINUTE], &fields[MINUTE]),
                          *hour = numbers_text(sets[HOUR], &fields[HOUR]),
                          *day = days != 0 ? numbers_text(days, &fields[DAY]) : xstrdup("*"),
                          *month = numbers_text(sets[MONTH], &fields[MONTH]);
    struct strbuf text = {0};

    if (weekdays != 0) {
        /* For cron, Sunday is both 0 and 7. For systemd, it is the last day. */
        add_ranges(&text, (weekdays & ~UINT64_C(1)) | (weekdays & 1) << 7, fields[WEEKDAY].names);
        strbuf_add(&text, " ");
    }
    if (!streq(day, "*") || !streq(month, "*"))
        strbuf_addf(&text, "*-%s-%s ", month, day);
    strbuf_addf(&text, "%s:%s", hour, minute);
    strlist_take(to, strbuf_take(&text));
}

static const char *expand(const char *text)
{
    static const char *const rows[][2] = {
        {"@hourly", "0 * * * *"},   {"@daily", "0 0 * * *"},   {"@midnight", "0 0 * * *"},
        {"@weekly", "0 0 * * 0"},   {"@monthly", "0 0 1 * *"}, {"@yearly", "0 0 1 1 *"},
        {"@annually", "0 0 1 1 *"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        if (streq(rows[i][0], text))
            return rows[i][1];
    return text;
}

void cron_translate(const char *text, struct strlist *to)
{
    _cleanup_(strlist_done) struct strlist words = {0};
    _cleanup_(freep) char *spaced = xstrdup(expand(text));
    uint64_t sets[FIELD_COUNT];

    for (char *p = spaced; *p != '\0'; p++)
        if (isblank((unsigned char)*p))
            *p = ' ';
    strlist_add_split(&words, spaced, ' ');
    if (words.count != FIELD_COUNT)
        return;
    for (size_t i = 0; i < FIELD_COUNT; i++) {
        sets[i] = parse_field(words.items[i], &fields[i]);
        if (sets[i] == 0)
            return;
    }
    if (words.items[DAY][0] != '*' && words.items[WEEKDAY][0] != '*') {
        add_expression(sets, sets[DAY], 0, to);
        add_expression(sets, 0, sets[WEEKDAY], to);
    } else {
        add_expression(sets, sets[DAY], streq(words.items[WEEKDAY], "*") ? 0 : sets[WEEKDAY], to);
    }
}
