/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/schedule/schedule.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"
#include "units/name.h"
#include "units/notation.h"
#include "units/requirements.h"
#include "units/schedule/calendar.h"
#include "units/schedule/cron.h"
#include "units/timer.h"

#define CHANGE_HOURS   0xfu      /* Clocks are changed between 00:00 and 04:00. */
#define JANUARY        (1u << 1) /* They are not changed in this month, so "yearly" is safe. */
#define HOUR_MS        UINT64_C(3600000)
#define LEAP_YEAR_MS   (HOUR_MS * 24 * 366)
#define ZONE_BEHIND_MS (12 * HOUR_MS) /* The most by which a time zone is behind UTC. */

static bool is_calendar(const struct unit_option *option)
{
    return streq(option->name, "OnCalendar");
}

/* With specifiers or continuation lines, systemd reads another text. */
static bool is_literal(const struct unit_option *option)
{
    return strpbrk(option->value, "%\\") == NULL;
}

/* Why the expression does not elapse; NULL: it does. */
static const char *why_never(const struct calendar *calendar, uint64_t now_wall_ms)
{
    const long day = calendar_last_day(calendar);

    if (day < 0)
        return "there is no such date";
    return (uint64_t)(day + 1) * 24 * HOUR_MS + ZONE_BEHIND_MS <= now_wall_ms ? "its date has passed" : NULL;
}

/* Whether a change to summer time could skip a run. A timer that elapses every hour does so again soon. */
static bool meets_clock_change(const struct calendar *calendar)
{
    return (calendar->hours & CHANGE_HOURS) != 0 && calendar->hours != CALENDAR_ALL_HOURS &&
           calendar->months != JANUARY;
}

uint64_t schedule_interval_ms(const struct unit_file *timer, const char *name)
{
    uint64_t interval_ms = UINT64_MAX, span_ms;
    double per_year = 0;

    for (const struct unit_option *o = timer_next_time(timer, NULL); o != NULL;
         o = timer_next_time(timer, o)) {
        _cleanup_(freep) char *value = unit_name_expand(name, o->value);
        struct calendar calendar;

        if (is_calendar(o) && calendar_parse(value, &calendar))
            per_year += calendar_per_year(&calendar);
        else if (str_has_prefix(o->name, "OnUnit") && duration_parse(value, &span_ms, NULL) >= 0 &&
                 span_ms < interval_ms)
            interval_ms = span_ms;
    }
    span_ms = per_year > 0 ? (uint64_t)((double)LEAP_YEAR_MS / per_year) : UINT64_MAX;
    return span_ms < interval_ms ? span_ms : interval_ms;
}

/* ---- errors ---- */

/* Adds the expressions for a schedule of cron, in forms that get no warning. */
static void suggest_calendars(const char *value, struct strlist *to)
{
    _cleanup_(strlist_done) struct strlist forms = {0};

    cron_translate(value, &forms);
    for (size_t i = 0; i < forms.count; i++) {
        struct calendar calendar;
        const bool needs_utc = calendar_parse(forms.items[i], &calendar) && meets_clock_change(&calendar);

        strlist_take(to, xasprintf("%s%s", forms.items[i], needs_utc ? " UTC" : ""));
    }
}

static int refuse_calendar(const struct notation *notation, const struct unit_option *option, struct err *err)
{
    _cleanup_(strlist_done) struct strlist forms = {0};
    _cleanup_(freep) char *advice = NULL;

    suggest_calendars(option->value, &forms);
    if (forms.count == 0)
        return err_set(err, -EINVAL,
                       "OnCalendar=%s is not a calendar expression: write one such as \"Mon 06:00\"; "
                       "\"systemd-analyze calendar\" checks it",
                       option->value);
    advice = notation != NULL ? notation_lines(notation, "OnCalendar", &forms)
                              : strlist_join(&forms, " and OnCalendar=");
    return err_set(err, -EINVAL, "OnCalendar=%s is not a calendar expression, but cron's syntax: write %s%s",
                   option->value, notation != NULL ? "" : "OnCalendar=", advice);
}

/* Only the beginning is checked: systemd's versions differ in the units that they know. */
static bool may_be_time_span(const char *value)
{
    return strchr("0123456789.+", value[0]) != NULL || streq(value, "infinity");
}

static bool has_event(const struct unit_file *timer)
{
    return unit_file_get(timer, NULL, "OnClockChange") != NULL ||
           unit_file_get(timer, NULL, "OnTimezoneChange") != NULL;
}

int schedule_check(const struct unit_file *timer, uint64_t now_wall_ms, struct err *err)
{
    const struct unit_option *dead = NULL;
    bool elapses = has_event(timer);
    const char *why = NULL;

    for (const struct unit_option *o = timer_next_time(timer, NULL); o != NULL;
         o = timer_next_time(timer, o)) {
        struct calendar calendar;

        if (!is_calendar(o) && is_literal(o) && !may_be_time_span(o->value))
            return err_set(err, -EINVAL, "%s=%s is not a time span: write one such as \"15min\" or \"1d\"",
                           o->name, o->value);
        if (!is_calendar(o) || !is_literal(o)) {
            elapses = true;
            continue;
        }
        if (!calendar_parse(o->value, &calendar))
            return refuse_calendar(timer->notation, o, err);
        if (!elapses) {
            why = why_never(&calendar, now_wall_ms);
            elapses = why == NULL;
            dead = o;
        }
    }
    if (elapses || unit_file_get(timer, "Timer", NULL) == NULL)
        return 0;
    if (dead != NULL)
        return err_set(err, -EINVAL, "OnCalendar=%s never elapses: %s", dead->value, why);
    return err_set(err, -EINVAL, "the timer never elapses: write OnCalendar= or another time in [Timer]");
}

/* ---- warnings ---- */

static void warn_of_calendar(const struct unit_file *timer, const struct unit_option *option,
                             const struct job_surroundings *around, struct unit_warnings *ret)
{
    struct calendar calendar;
    const char *why;

    if (!is_literal(option) || !calendar_parse(option->value, &calendar))
        return;
    why = why_never(&calendar, around->now_wall_ms);
    if (why != NULL)
        unit_warnings_add(ret, option->line, xasprintf("OnCalendar=%s never elapses: %s", option->value, why),
                          xstrdup("correct the date, or remove the line"));
    else if (calendar.zone[0] != '\0' && around->lacks_zone != NULL && around->lacks_zone(calendar.zone))
        unit_warnings_add(
            ret, option->line,
            xasprintf("OnCalendar=%s never elapses unless the machine knows the time zone \"%s\"",
                      option->value, calendar.zone),
            xstrdup("write one from \"timedatectl list-timezones\""));
    else if (meets_clock_change(&calendar) &&
             (calendar.zone[0] == '\0' || around->has_summer_time(calendar.zone)))
        unit_warnings_add(
            ret, option->line,
            xasprintf("OnCalendar=%s: where clocks change to summer time between 00:00 and 04:00, the run of "
                      "that day can be skipped",
                      option->value),
            calendar.zone[0] == '\0'
                ? notation_format(timer->notation,
                                  "write `OnCalendar=%s UTC`, or choose a time from 04:00 on", option->value)
                : xstrdup("write the time in UTC, or choose one from 04:00 on"));
}

/* The cluster's record of the last run does not cover times that depend on the machine. */
static void warn_of_moves(const struct unit_file *timer, struct unit_warnings *ret)
{
    const struct timer_options options = timer_options_read(timer);

    for (const struct unit_option *o = timer_next_time(timer, NULL); o != NULL; o = timer_next_time(timer, o))
        if (options.has_calendar && !options.persistent &&
            (streq(o->name, "OnBootSec") || streq(o->name, "OnStartupSec")))
            unit_warnings_add(ret, o->line,
                              xasprintf("%s= elapses again whenever the timer moves to another machine or is "
                                        "restarted, in addition to OnCalendar=",
                                        o->name),
                              xstrdup("remove it; Persistent=yes makes up for a missed run"));
    UNIT_OPTION_FOREACH (o, timer, "Timer", "RandomizedOffsetSec")
        if (options.has_calendar && o->value[0] != '\0' && !streq(o->value, "0"))
            unit_warnings_add(ret, o->line,
                              xstrdup("RandomizedOffsetSec= differs from machine to machine, so a run can be "
                                      "repeated or skipped when the timer moves"),
                              xstrdup("use RandomizedDelaySec="));
}

void schedule_warnings_find(const struct unit_file *timer, const struct job_surroundings *around,
                            struct unit_warnings *ret)
{
    _cleanup_(requirements_freep) struct requirements *requirements = requirements_new(timer, NULL);
    const struct unit_option *first = timer_next_time(timer, NULL);
    bool begins = has_event(timer);

    for (const struct unit_option *o = first; o != NULL; o = timer_next_time(timer, o)) {
        begins = begins || !str_has_prefix(o->name, "OnUnit");
        if (is_calendar(o))
            warn_of_calendar(timer, o, around, ret);
    }
    if (first != NULL && !begins)
        unit_warnings_add(ret, first->line,
                          xasprintf("%s= counts from the last run, so the timer never elapses on a machine "
                                    "where its service has not run",
                                    first->name),
                          xstrdup("add OnBootSec= for the first run, or use OnCalendar="));
    if (!requirements->global)
        warn_of_moves(timer, ret);
}
