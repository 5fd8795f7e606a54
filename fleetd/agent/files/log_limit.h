/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps journald's rate limit off for a job until journald has stored all of its output.
 *
 * systemd tells journald a unit's limit by links in /run/systemd/units, and removes them when the unit ends.
 * A job can end while megabytes of its output are still unread: journald would apply its default limit to
 * them, and drop lines without a word. So the agent makes a link of its own, which systemd leaves alone if
 * the unit has no LogRateLimitBurst=. Errors are ignored: the unit's own setting still applies. */
#pragma once

#include <stdbool.h>

#include "units/file.h"

/* Whether the unit asks for no limit in the way of "fleetctl run". */
bool log_limit_is_off(const struct unit_file *file);

/* 'directory' is that of the drop-ins, which lies beside systemd's "units". */
void log_limit_set(const char *directory, const char *unit, bool off);

/* The unit has left this host. Its link stays for some minutes: a later call removes it. */
void log_limit_release(const char *directory, const char *unit);
