/* SPDX-License-Identifier: Apache-2.0 */
/* systemd's stamp files (systemd.timer(5), Persistent=). The time of the file is the timer's last trigger.
 * fleet writes the fencing token of the placement into the file; systemd leaves that as it is.
 *
 * 'user': the timer belongs to a user's service manager. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

/* The time of the stamp, by the wall clock; 0: there is none, or it is of an earlier placement of the timer.
 * A file without a token is systemd's alone, and counts. */
uint64_t timer_stamp_read(bool user, const char *timer, uint64_t token);

int timer_stamp_write(bool user, const char *timer, uint64_t token, uint64_t wall_ms, struct err *err);
