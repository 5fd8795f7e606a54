/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/output/timestamp.h"

#include <ctype.h>
#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/parse.h"
#include "base/str.h"
#include "base/times.h"

#define ZONES "/usr/share/zoneinfo"

#define USEC 1000000ull

static int refuse(const char *text, struct err *err)
{
    return err_set(
        err, -EINVAL,
        "\"%s\" is not a valid time (examples: -1h, \"5min ago\", yesterday, 14:10 or \"2026-11-26 14:10\")",
        text);
}

/* Parses "-1h", "+5min", "5min ago" and "5min left". Returns 1 for other texts. */
static int parse_span(const char *text, uint64_t now_usec, uint64_t *ret_usec)
{
    const bool ago = str_has_suffix(text, " ago"), left = str_has_suffix(text, " left");
    const bool sign = text[0] == '-' || text[0] == '+';
    _cleanup_(freep) char *span = NULL;
    uint64_t ms;

    if (sign == (ago || left))
        return sign ? -EINVAL : 1;
    span = xstrndup(text + sign, strlen(text) - sign - (ago ? strlen(" ago") : left ? strlen(" left") : 0));
    if (duration_parse(span, &ms, NULL) < 0)
        return -EINVAL;
    if (text[0] == '+' || left)
        *ret_usec = now_usec + ms * 1000;
    else
        *ret_usec = ms * 1000 < now_usec ? now_usec - ms * 1000 : 0;
    return 0;
}

/* Parses the digits after a decimal point as microseconds, and moves *text behind them. */
static uint64_t read_fraction(const char **text)
{
    uint64_t usec = 0, unit = USEC / 10;

    if (**text != '.')
        return 0;
    for ((*text)++; isdigit((unsigned char)**text); (*text)++, unit /= 10)
        usec += (uint64_t)(**text - '0') * unit;
    return usec;
}

/* Parses "@1395716396.25". */
static int parse_epoch(const char *text, uint64_t *ret_usec)
{
    uint64_t seconds;

    if (strlen(text) > 20 || parse_uint64_prefix(&text, 0, INT64_MAX / USEC, &seconds) < 0)
        return -EINVAL;
    *ret_usec = seconds * USEC + read_fraction(&text);
    return *text == '\0' ? 0 : -EINVAL;
}

/* Parses a date, "today", "yesterday" or "tomorrow". Returns the text behind it, or NULL for another text. */
static const char *parse_day(const char *text, struct tm *tm)
{
    static const struct {
        const char *word;
        int days;
    } words[] = {{"today", 0}, {"yesterday", -1}, {"tomorrow", 1}};
    struct tm day = *tm; /* strptime() changes its result even if it fails. */
    const char *rest;

    for (size_t i = 0; i < ARRAY_SIZE(words); i++)
        if (str_has_prefix(text, words[i].word)) {
            tm->tm_mday += words[i].days;
            return text + strlen(words[i].word);
        }
    rest = strptime(text, "%Y-%m-%d", &day);
    if (rest != NULL)
        *tm = day;
    return rest;
}

/* Parses " UTC", "Z", "+0100", or the name of the local time zone at that time. */
static bool parse_zone(const char *text, struct tm *tm, bool *ret_utc)
{
    struct tm zone = {0};
    const char *rest;

    text += strspn(text, " ");
    *ret_utc = true;
    if (streq(text, "UTC") || streq(text, "Z"))
        return true;
    if (text[0] == '+' || text[0] == '-') {
        rest = strptime(text, "%z", &zone);
        tm->tm_sec -= (int)zone.tm_gmtoff;
        return rest != NULL && *rest == '\0';
    }
    *ret_utc = false;
    return text[0] == '\0' || streq(text, tzname[0]) || streq(text, tzname[1]);
}

static int parse_date(const char *text, uint64_t now_usec, uint64_t *ret_usec)
{
    const time_t now = (time_t)(now_usec / USEC);
    const char *rest, *clock;
    struct tm tm;
    uint64_t fraction = 0;
    time_t seconds;
    bool utc;

    localtime_r(&now, &tm);
    tm.tm_hour = tm.tm_min = tm.tm_sec = 0;
    tm.tm_isdst = -1;
    rest = strptime(text, "%a ", &tm); /* The weekday in "Thu 2026-11-26" is ignored. */
    text = rest != NULL ? rest : text;
    rest = parse_day(text, &tm);
    clock = rest == NULL ? text : rest + (*rest == ' ' || *rest == 'T');
    if (rest == NULL || isdigit((unsigned char)*clock)) {
        rest = strptime(clock, "%H:%M:%S", &tm);
        if (rest == NULL) {
            tm.tm_sec = 0;
            rest = strptime(clock, "%H:%M", &tm);
        }
        if (rest == NULL)
            return -EINVAL;
        fraction = read_fraction(&rest);
    }
    if (!parse_zone(rest, &tm, &utc))
        return -EINVAL;
    seconds = utc ? timegm(&tm) : mktime(&tm);
    if (seconds < 0)
        return -EINVAL;
    *ret_usec = (uint64_t)seconds * USEC + fraction;
    return 0;
}

int moment_parse(const char *text, uint64_t now_usec, uint64_t *ret_usec, struct err *err)
{
    int r;

    tzset();
    if (streq(text, "now")) {
        *ret_usec = now_usec;
        return 0;
    }
    if (text[0] == '@')
        return parse_epoch(text + 1, ret_usec) < 0 ? refuse(text, err) : 0;
    r = parse_span(text, now_usec, ret_usec);
    if (r > 0)
        r = parse_date(text, now_usec, ret_usec);
    return r < 0 ? refuse(text, err) : 0;
}

bool moment_has_summer_time(const char *zone)
{
    const char *own = getenv("TZ");
    _cleanup_(freep) char *kept = own != NULL ? xstrdup(own) : NULL, *wanted = xasprintf(":%s", zone);
    const time_t now = time(NULL);
    struct tm first, tm;
    bool changes = false;

    setenv("TZ", wanted, 1);
    tzset();
    localtime_r(&now, &first);
    for (time_t month = 1; month <= 12 && !changes; month++) {
        const time_t then = now + month * 30 * 24 * 3600;

        localtime_r(&then, &tm);
        changes = tm.tm_gmtoff != first.tm_gmtoff;
    }
    if (kept != NULL)
        setenv("TZ", kept, 1);
    else
        unsetenv("TZ");
    tzset();
    return changes;
}

bool moment_lacks_zone(const char *zone)
{
    _cleanup_(freep) char *path = xasprintf(ZONES "/%s", zone);

    tzset();
    /* systemd also takes the abbreviations of the host's own zone. */
    return access(ZONES "/UTC", F_OK) == 0 && access(path, F_OK) < 0 && strcasecmp(zone, tzname[0]) != 0 &&
           strcasecmp(zone, tzname[1]) != 0;
}

char *moment_span(uint64_t seconds)
{
    static const struct {
        uint64_t seconds;
        const char *name;
    } units[] = {{86400, "d"}, {3600, "h"}, {60, "min"}, {1, "s"}};

    for (size_t i = 0; i + 1 < ARRAY_SIZE(units); i++)
        if (seconds >= units[i].seconds)
            return xasprintf("%llu%s %llu%s", (unsigned long long)(seconds / units[i].seconds), units[i].name,
                             (unsigned long long)(seconds % units[i].seconds / units[i + 1].seconds),
                             units[i + 1].name);
    return xasprintf("%llus", (unsigned long long)seconds);
}

char *moment_text(int64_t usec)
{
    const time_t seconds = (time_t)(usec / (int64_t)USEC);
    struct tm tm;
    char text[64];

    if (usec <= 0 || localtime_r(&seconds, &tm) == NULL ||
        strftime(text, sizeof text, "%a %Y-%m-%d %H:%M:%S %Z", &tm) == 0)
        return xstrdup("");
    return xstrdup(text);
}
