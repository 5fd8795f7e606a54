/* SPDX-License-Identifier: Apache-2.0 */
/* Calendar expressions (systemd.time(7)): whether one is valid, and on which days and in which hours it
 * elapses. Pure.
 *
 * The parser accepts all that systemd accepts; tests/unit/units/test-calendar.c compares it with
 * "systemd-analyze calendar". It also accepts a few oddities, such as the seconds "5..5", and any name of a
 * time zone, because only a host knows its zones. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define CALENDAR_ALL_HOURS  0xffffffu
#define CALENDAR_FIRST_YEAR 1970
#define CALENDAR_LAST_YEAR  2199
#define CALENDAR_ZONE_SIZE  64

/* In each set, bit N stands for the number N. */
struct calendar {
    uint8_t weekdays; /* Monday is 0. */
    bool years[CALENDAR_LAST_YEAR - CALENDAR_FIRST_YEAR + 1];
    uint32_t months, days, hours;
    unsigned per_hour;  /* How often it elapses in each of these hours, counting at most once a second. */
    bool days_from_end; /* Day 1 is the last one of the month. */
    char zone[CALENDAR_ZONE_SIZE]; /* "UTC", "Europe/Berlin"; "": the machine's zone counts. */
};

/* False: the text is no calendar expression. */
bool calendar_parse(const char *text, struct calendar *ret);

/* The last day on which it elapses, in days since 1970; -1: there is none, as for February 30. */
long calendar_last_day(const struct calendar *calendar);

/* About how often it elapses in a leap year, whichever years it names. */
double calendar_per_year(const struct calendar *calendar);
