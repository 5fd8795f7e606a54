/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/calendar.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"

#define HOURS 24u

/* Shorthands of the whole expression, but for its time zone. */
static const struct {
    const char *word;
    uint32_t hours;
} shorthands[] = {
    {"minutely", CALENDAR_ALL_HOURS},
    {"hourly", CALENDAR_ALL_HOURS},
    {"daily", 1},
    {"weekly", 1},
    {"monthly", 1},
    {"quarterly", 1},
    {"semiannually", 1},
    {"semi-annually", 1},
    {"biannually", 1},
    {"bi-annually", 1},
    {"yearly", 1},
    {"annually", 1},
    {"anually", 1}, /* systemd accepts this spelling, too. */
};

static bool read_number(const char **text, unsigned *ret)
{
    char *end;

    if (!isdigit((unsigned char)**text))
        return false;
    *ret = (unsigned)strtoul(*text, &end, 10);
    *text = end;
    return true;
}

/* Reads one of "2", "2..5", "0/6", "2..20/3", "*". */
static bool read_item(const char **text, uint32_t *hours)
{
    unsigned first = 0, last = HOURS - 1, step = 1;

    if (**text == '*') {
        ++*text;
    } else {
        if (!read_number(text, &first))
            return false;
        last = **text == '/' ? last : first;
        if (str_has_prefix(*text, "..")) {
            *text += 2;
            if (!read_number(text, &last))
                return false;
        }
        if (**text == '/') {
            ++*text;
            if (!read_number(text, &step) || step == 0)
                return false;
        }
    }
    if (first >= HOURS || last >= HOURS || first > last)
        return false;
    for (unsigned hour = first; hour <= last; hour += step)
        *hours |= 1u << hour;
    return true;
}

/* Reads the hours of "HH:MM" or "HH:MM:SS". */
static bool read_time(const char *text, uint32_t *hours)
{
    do {
        if (!read_item(&text, hours))
            return false;
    } while (*text++ == ',');
    return text[-1] == ':';
}

static bool is_weekday(const char *word)
{
    static const char *const days[] = {"mon", "tue", "wed", "thu", "fri", "sat", "sun"};

    for (size_t i = 0; i < ARRAY_SIZE(days); i++)
        if (strncasecmp(word, days[i], 3) == 0)
            return strpbrk(word, "/_") == NULL;
    return false;
}

static bool read_shorthand(const char *word, uint32_t *hours)
{
    for (size_t i = 0; i < ARRAY_SIZE(shorthands); i++)
        if (strcasecmp(shorthands[i].word, word) == 0) {
            *hours = shorthands[i].hours;
            return true;
        }
    return false;
}

bool calendar_read_hours(const char *text, struct calendar_hours *ret)
{
    _cleanup_(strlist_done) struct strlist words = {0};
    struct calendar_hours read = {0};
    size_t count;

    strlist_add_split(&words, text, ' ');
    strlist_remove(&words, "");
    count = words.count;
    if (count > 0 && words.items[0][0] == '@') { /* Seconds since 1970. */
        *ret = (struct calendar_hours){.zone = xstrdup("UTC")};
        return true;
    }
    if (count > 1 && isalpha((unsigned char)words.items[count - 1][0]) && !is_weekday(words.items[count - 1]))
        read.zone = words.items[--count];
    if (count == 0)
        return false;
    if (!read_shorthand(words.items[0], &read.hours)) {
        const char *last = words.items[count - 1];

        if (isalpha((unsigned char)words.items[0][0]) && !is_weekday(words.items[0]))
            return false;
        if (strchr(last, ':') == NULL)
            read.hours = 1; /* A date without a time means midnight. */
        else if (!read_time(last, &read.hours))
            return false;
    }
    *ret = (struct calendar_hours){read.hours, read.zone != NULL ? xstrdup(read.zone) : NULL};
    return true;
}
