/* SPDX-License-Identifier: Apache-2.0 */
/* What a .timer unit says (systemd.timer(5)). Pure. */
#pragma once

#include <stdbool.h>

#include "base/str.h"
#include "units/file.h"

struct timer_options {
    bool has_calendar; /* OnCalendar= */
    bool persistent;   /* Persistent= */
};

/* All false for any other unit. */
struct timer_options timer_options_read(const struct unit_file *file);

/* Appends the values that count of one option with times, such as "OnCalendar", in the order of the file. */
void timer_add_times(const struct unit_file *file, const char *option, struct strlist *to);

/* Whether both files have the same values of that option, in any order. */
bool timer_has_same_times(const struct unit_file *a, const struct unit_file *b, const char *option);

/* The unit that the timer starts: Unit=, or the service of the same name. NULL: 'name' is no timer. The
 * caller owns it. */
char *timer_starts(const struct unit_file *file, const char *name);
