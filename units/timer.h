/* SPDX-License-Identifier: Apache-2.0 */
/* What a .timer unit says (systemd.timer(5)). Pure. */
#pragma once

#include <stdbool.h>

#include "units/file.h"

struct timer_options {
    bool has_calendar; /* OnCalendar= */
    bool persistent;   /* Persistent= */
};

/* All false for any other unit. */
struct timer_options timer_options_read(const struct unit_file *file);

/* The next option with a time, such as OnCalendar= or OnBootSec=, that no empty value removes. 'after' is
 * NULL for the first one. Returns NULL after the last one. */
const struct unit_option *timer_next_time(const struct unit_file *file, const struct unit_option *after);

/* Whether both files have the same values of one such option, in any order. */
bool timer_has_same_times(const struct unit_file *a, const struct unit_file *b, const char *option);

/* The unit that the timer starts: Unit=, or the service of the same name. NULL: 'name' is no timer. The
 * caller owns it. */
char *timer_starts(const struct unit_file *file, const char *name);
