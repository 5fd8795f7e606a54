/* SPDX-License-Identifier: Apache-2.0 */
/* Warnings about jobs and timers whose files are valid, but do not do what their authors expect: times that
 * the change to summer time leaves out, and timers that do not fit to their services. Pure. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "units/file.h"
#include "units/warnings.h"

/* What is known besides the file. */
struct job_surroundings {
    /* Of a timer: its service; of a service: its timer. NULL: there is no file. */
    const char *other_name;
    const struct unit_file *other; /* NULL: how both fit together is checked with the other one. */
    /* Whether clocks are changed there in the course of the year. */
    bool (*has_summer_time)(const char *zone);
    bool (*lacks_zone)(const char *zone); /* Whether this host has no such time zone. May be NULL. */
    uint64_t now_wall_ms;                 /* 0: unknown. */
};

/* Appends to 'ret'. 'name' is the unit's. */
void job_warnings_find(const struct unit_file *file, const char *name, const struct job_surroundings *around,
                       struct unit_warnings *ret);
