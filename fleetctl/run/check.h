/* SPDX-License-Identifier: Apache-2.0 */
/* Has this computer's systemd check a unit's values before the unit is sent: systemd ignores most wrong
 * values, and a command would run without its limits. */
#pragma once

#include "base/err.h"
#include "units/file.h"

/* Fails with -EINVAL and systemd's words. Without systemd-analyze(1) nothing is checked. */
int run_check(const struct unit_file *file, struct err *err);
