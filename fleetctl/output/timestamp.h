/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes points in time like systemd.time(7), in the local time zone unless they name UTC. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

/* Reads "2026-11-26 14:10:41", "2026-11-26", "14:10", "yesterday", "-1h 30min", "5min ago", "@1395716396",
 * and the times that journals and "status" print. *ret_usec is in microseconds since 1970; 'now_usec' is
 * the present time. Fails with -EINVAL and a text. */
int moment_parse(const char *text, uint64_t now_usec, uint64_t *ret_usec, struct err *err);

/* Returns "1h 2min", the two largest units of time. The caller owns it. */
char *moment_span(uint64_t seconds);

/* Whether clocks are changed in the time zone ("Europe/Berlin") in the course of a year. */
bool moment_has_summer_time(const char *zone);

/* Whether this host has a database of time zones, and the zone is not in it. */
bool moment_lacks_zone(const char *zone);

/* Returns "Thu 2026-11-26 14:10:41 UTC", like systemctl; "" for 0 and less. The caller owns it. */
char *moment_text(int64_t usec);
