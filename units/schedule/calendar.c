/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/schedule/calendar.h"

#include <assert.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"

#define SECOND       INT64_C(1000000)
#define DAY_S        86400
#define NUMBER_MAX   (INT64_C(1) << 40) /* Larger numbers are cut to this. No field allows it. */
#define ALL_WEEKDAYS 0x7fu
#define THURSDAY     3 /* The first day of 1970. */

/* ---- days ---- */

static int days_of_month(int year, int month)
{
    const bool is_leap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0);

    if (month == 2)
        return is_leap ? 29 : 28;
    return month == 4 || month == 6 || month == 9 || month == 11 ? 30 : 31;
}

long calendar_last_day(const struct calendar *calendar)
{
    long first = 0, last = -1; /* 'first' is the first day of the month. */

    for (int year = CALENDAR_FIRST_YEAR; year <= CALENDAR_LAST_YEAR; year++) {
        for (int month = 1; month <= 12; month++) {
            const int count = days_of_month(year, month);
            const bool is_meant =
                calendar->years[year - CALENDAR_FIRST_YEAR] && (calendar->months >> month & 1);

            for (int day = is_meant ? count : 0; day >= 1 && last < first; day--)
                if ((calendar->days >> (calendar->days_from_end ? count + 1 - day : day) & 1) &&
                    (calendar->weekdays >> (first + day - 1 + THURSDAY) % 7 & 1))
                    last = first + day - 1;
            first += count;
        }
    }
    return last;
}

double calendar_per_year(const struct calendar *calendar)
{
    unsigned dates = 0;

    for (int month = 1; month <= 12; month++)
        for (int day = 1; day <= days_of_month(2000, month); day++)
            dates += (calendar->months >> month & 1) && (calendar->days >> day & 1);
    return dates * (__builtin_popcount(calendar->weekdays) / 7.0) * __builtin_popcount(calendar->hours) *
           calendar->per_hour;
}

/* ---- lists of numbers ---- */

struct field {
    int64_t least, most;
    int64_t unit; /* The value of "1". Only seconds have fractions. */
    bool is_year, counts_down;
};

static const struct field years = {CALENDAR_FIRST_YEAR, CALENDAR_LAST_YEAR, 1, .is_year = true},
                          months = {1, 12, .unit = 1}, days = {1, 31, .unit = 1},
                          days_from_end = {1, 28, 1, .counts_down = true}, hours = {0, 23, .unit = 1},
                          minutes = {0, 59, .unit = 1}, seconds = {0, 60 * SECOND - 1, .unit = SECOND};

static bool skip(const char **text, const char *prefix)
{
    if (!str_has_prefix(*text, prefix))
        return false;
    *text += strlen(prefix);
    return true;
}

static bool read_number(const char **text, int64_t unit, int64_t *ret)
{
    const char *p = *text;
    int64_t value = 0;

    if (!isdigit((unsigned char)*p))
        return false;
    for (; isdigit((unsigned char)*p); p++)
        value = value < NUMBER_MAX / 10 ? value * 10 + (*p - '0') : NUMBER_MAX;
    value *= unit;
    if (unit > 1 && p[0] == '.' && isdigit((unsigned char)p[1])) {
        /* The first digit that does not fit rounds the others. */
        for (p++; isdigit((unsigned char)*p); p++) {
            value += unit == 1 ? *p >= '5' : (*p - '0') * (unit / 10);
            unit /= 10;
        }
    }
    *text = p;
    *ret = value;
    return true;
}

static bool read_value(const char **text, const struct field *field, int64_t *ret)
{
    if (!read_number(text, field->unit, ret))
        return false;
    if (field->is_year && *ret < 100)
        *ret += *ret < 70 ? 2000 : 1900;
    return true;
}

/* The numbers first, first + step, ... last. */
struct series {
    int64_t first, last, step;
};

/* Reads "2", "2..5", "0/6" or "2..20/3". */
static bool read_series(const char **text, const struct field *field, struct series *ret)
{
    struct series s = {.step = field->unit};
    bool has_end, has_step;

    if (!read_value(text, field, &s.first))
        return false;
    s.last = s.first;
    has_end = skip(text, "..");
    if (has_end && !read_value(text, field, &s.last))
        return false;
    has_step = skip(text, "/");
    if (has_step && (!read_number(text, field->unit, &s.step) || s.step == 0))
        return false;
    if (s.first < field->least || s.first > field->most || s.first > s.last)
        return false;
    if (has_step && !has_end) {
        if (field->counts_down)
            s.first = field->least + (s.first - field->least) % s.step;
        else
            s.last = field->most;
        if (s.last - s.first < s.step) /* A repetition must happen at least once. */
            return false;
    }
    s.last -= (s.last - s.first) % s.step;
    *ret = s;
    return s.last <= field->most;
}

/* Reads "*", or series with commas. Sets members[N - least] for each whole number N. */
static bool read_list(const char **text, const struct field *field, bool *members)
{
    const bool is_all = skip(text, "*");
    struct series s = {field->least, field->most, field->unit};

    do {
        if (!is_all && !read_series(text, field, &s))
            return false;
        for (int64_t n = s.first; n <= s.last; n += s.step > field->unit ? s.step : field->unit)
            members[(n - field->least) / field->unit] = true;
    } while (!is_all && skip(text, ","));
    return true;
}

static bool read_set(const char **text, const struct field *field, uint32_t *ret)
{
    bool members[32] = {0};

    if (!read_list(text, field, members))
        return false;
    *ret = 0;
    for (int64_t n = field->least; n <= field->most; n++)
        *ret |= (uint32_t)members[n - field->least] << n;
    return true;
}

/* Reads minutes or seconds, and multiplies by their number. */
static bool read_factor(const char **text, const struct field *field, unsigned *product)
{
    bool members[60] = {0};
    unsigned count = 0;

    if (!read_list(text, field, members))
        return false;
    for (size_t i = 0; i < ARRAY_SIZE(members); i++)
        count += members[i];
    *product *= count;
    return true;
}

/* ---- the words of an expression ---- */

/* Returns -1 if the text begins with no weekday. */
static int read_weekday(const char **text)
{
    static const char *const names[] = {"Monday", "Tuesday",  "Wednesday", "Thursday",
                                        "Friday", "Saturday", "Sunday"};
    size_t size = 0;

    while (isalpha((unsigned char)(*text)[size]))
        size++;
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        if ((size == 3 || size == strlen(names[i])) && strncasecmp(*text, names[i], size) == 0) {
            *text += size;
            return (int)i;
        }
    }
    return -1;
}

static bool parse_weekdays(const char *text, struct calendar *to)
{
    to->weekdays = 0;
    do {
        const int first = read_weekday(&text);
        const int last = skip(&text, "..") || skip(&text, "-") ? read_weekday(&text) : first;

        if (first < 0 || last < first)
            return false;
        for (int day = first; day <= last; day++)
            to->weekdays |= 1u << day;
    } while (skip(&text, ",") && *text != '\0');
    return *text == '\0';
}

static bool parse_date(const char *text, struct calendar *to)
{
    const char *separator = strpbrk(text, "-~");

    if (separator != NULL && strpbrk(separator + 1, "-~") != NULL) {
        memset(to->years, 0, sizeof to->years);
        if (!read_list(&text, &years, to->years) || !skip(&text, "-"))
            return false;
    }
    if (!read_set(&text, &months, &to->months))
        return false;
    if (streq(text, "~*"))
        return true;
    to->days_from_end = skip(&text, "~");
    return (to->days_from_end || skip(&text, "-")) &&
           read_set(&text, to->days_from_end ? &days_from_end : &days, &to->days) && *text == '\0';
}

static bool parse_time(const char *text, struct calendar *to)
{
    return read_set(&text, &hours, &to->hours) && skip(&text, ":") &&
           read_factor(&text, &minutes, &to->per_hour) &&
           (!skip(&text, ":") || read_factor(&text, &seconds, &to->per_hour)) && *text == '\0';
}

/* Seconds since 1970, after the "@". */
static bool parse_epoch(const char *text, struct calendar *to)
{
    int year = CALENDAR_FIRST_YEAR, month = 1;
    int64_t time_s, day;

    text += strspn(text, " \t");
    text += *text == '+' || *text == '-';
    if (!read_number(&text, 1, &time_s) || *text != '\0')
        return false;
    for (day = time_s / DAY_S; day >= days_of_month(year, month); month = month % 12 + 1) {
        day -= days_of_month(year, month);
        year += month == 12;
        if (year > CALENDAR_LAST_YEAR)
            return false;
    }
    memset(to->years, 0, sizeof to->years);
    to->years[year - CALENDAR_FIRST_YEAR] = true;
    to->months = 1u << month;
    assert(day >= 0 && day < 31);
    to->days = 1u << (day + 1);
    to->hours = 1u << (time_s % DAY_S / 3600);
    snprintf(to->zone, sizeof to->zone, "UTC");
    return true;
}

/* Returns the expression for which the word stands, or the word. */
static const char *expand(const char *word)
{
    static const char *const rows[][2] = {
        {"minutely", "*:*"},        {"hourly", "*:00"},          {"daily", "00:00"},
        {"weekly", "Mon"},          {"monthly", "*-01"},         {"quarterly", "1/3-01"},
        {"semiannually", "1/6-01"}, {"semi-annually", "1/6-01"}, {"biannually", "1/6-01"},
        {"bi-annually", "1/6-01"},  {"yearly", "01-01"},         {"annually", "01-01"},
        {"anually", "01-01"}, /* systemd accepts this spelling, too. */
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        if (strcasecmp(rows[i][0], word) == 0)
            return rows[i][1];
    return word;
}

/* "Europe/Berlin", "CEST", or "+03", which is how some zones name themselves. */
static bool may_be_zone(const char *word)
{
    struct calendar unused;

    for (const char *p = word; *p != '\0'; p++)
        if (!isalnum((unsigned char)*p) && strchr("/_+-", *p) == NULL)
            return false;
    if (word[0] == '+' || word[0] == '-')
        return (strlen(word) == 3 || strlen(word) == 5) && strspn(word + 1, "0123456789") == strlen(word + 1);
    return isalpha((unsigned char)word[0]) && expand(word) == word && !parse_weekdays(word, &unused);
}

/* Cuts the next word off the text. Returns "" after the last one. */
static char *next_word(char **text)
{
    char *word = *text, *end = word + strcspn(word, " ");

    *text = end + strspn(end, " ");
    *end = '\0';
    return word;
}

static bool parse_words(char *text, struct calendar *to)
{
    const char *word;

    if (isalpha((unsigned char)text[0]) && !parse_weekdays(next_word(&text), to))
        return false;
    if (text[0] == '@')
        return parse_epoch(text + 1, to);
    word = next_word(&text);
    if (word[0] != '\0' && strchr(word, ':') == NULL) {
        if (!parse_date(word, to))
            return false;
        word = next_word(&text);
    }
    return (word[0] == '\0' || parse_time(word, to)) && text[0] == '\0';
}

bool calendar_parse(const char *text, struct calendar *ret)
{
    struct calendar calendar = {
        .weekdays = ALL_WEEKDAYS, .months = ~0u, .days = ~0u, .hours = 1, .per_hour = 1};
    _cleanup_(freep) char *head = xstrdup(text), *words = NULL;
    char *blank = strrchr(head, ' ');

    memset(calendar.years, true, sizeof calendar.years);
    if (blank != NULL && may_be_zone(blank + 1)) {
        snprintf(calendar.zone, sizeof calendar.zone, "%s",
                 strcasecmp(blank + 1, "UTC") == 0 ? "UTC" : blank + 1);
        *blank = '\0';
    }
    words = xstrdup(expand(head));
    if (words[0] == '\0' || words[0] == ' ' || !parse_words(words, &calendar))
        return false;
    *ret = calendar;
    return true;
}
