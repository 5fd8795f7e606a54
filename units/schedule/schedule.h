/* SPDX-License-Identifier: Apache-2.0 */
/* The times of a timer (systemd.timer(5)), and mistakes in them. systemd logs a wrong time and ignores it, so
 * the timer would silently never elapse for it. Pure. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "units/file.h"
#include "units/job_warnings.h"

/* Refuses a time that systemd cannot read, and a timer that can never elapse: -EINVAL. With 'now_wall_ms',
 * dates that have passed do not count; 0: they do. */
int schedule_check(const struct unit_file *timer, uint64_t now_wall_ms, struct err *err);

/* Appends warnings about valid times that surprise their authors. */
void schedule_warnings_find(const struct unit_file *timer, const struct job_surroundings *around,
                            struct unit_warnings *ret);

/* The average time between two elapses of the timer 'name'; UINT64_MAX: it does not repeat. */
uint64_t schedule_interval_ms(const struct unit_file *timer, const char *name);
