/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/timer.h"

#include <string.h>
#include <strings.h>

#include "base/cleanup.h"
#include "base/str.h"
#include "units/instances.h"
#include "units/xfleet.h"

static bool is_time(const struct unit_option *option)
{
    static const char *const names[] = {"OnActiveSec",     "OnBootSec",         "OnStartupSec",
                                        "OnUnitActiveSec", "OnUnitInactiveSec", "OnCalendar"};

    return streq(option->section, "Timer") && STR_INDEX(names, option->name) >= 0;
}

struct timer_options timer_options_read(const struct unit_file *file)
{
    struct timer_options options = {0};

    UNIT_OPTION_FOREACH (option, file, "Timer", NULL) {
        if (streq(option->name, "Persistent"))
            options.persistent = xfleet_is_true(option->value) || strcasecmp(option->value, "y") == 0;
        else if (is_time(option) && option->value[0] == '\0')
            options.has_calendar = false; /* An empty value removes the times of all options. */
        else if (streq(option->name, "OnCalendar"))
            options.has_calendar = true;
    }
    return options;
}

const struct unit_option *timer_next_time(const struct unit_file *file, const struct unit_option *after)
{
    size_t first = after != NULL ? (size_t)(after - file->options) + 1 : 0;

    for (size_t i = 0; after == NULL && i < file->count; i++)
        if (is_time(&file->options[i]) && file->options[i].value[0] == '\0')
            first = i + 1; /* An empty value removes the times of all options. */
    for (size_t i = first; i < file->count; i++)
        if (is_time(&file->options[i]))
            return &file->options[i];
    return NULL;
}

static void add_times(const struct unit_file *file, const char *name, struct strlist *to)
{
    for (const struct unit_option *o = timer_next_time(file, NULL); o != NULL; o = timer_next_time(file, o))
        if (streq(o->name, name))
            strlist_add(to, o->value);
}

bool timer_has_same_times(const struct unit_file *a, const struct unit_file *b, const char *option)
{
    _cleanup_(strlist_done) struct strlist of_a = {0}, of_b = {0};

    add_times(a, option, &of_a);
    add_times(b, option, &of_b);
    if (of_a.count != of_b.count)
        return false;
    strlist_sort(&of_a);
    strlist_sort(&of_b);
    for (size_t i = 0; i < of_a.count; i++)
        if (!streq(of_a.items[i], of_b.items[i]))
            return false;
    return true;
}

char *timer_starts(const struct unit_file *file, const char *name)
{
    return name != NULL && str_has_suffix(name, ".timer") ? instances_activated(file, name) : NULL;
}
