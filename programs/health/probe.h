/* SPDX-License-Identifier: Apache-2.0 */
/* One health check, for the checker (checker.c). Each function blocks until the deadline at most. It returns
 * 0 if the check passes, or a negative errno with the reason. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "units/health/target.h"

/* "localhost" passes if 127.0.0.1 or ::1 accepts the connection. No proxy is used, and no redirect followed.
 */
int probe_target(const struct health_target *target, uint64_t timeout_ms, struct err *err);

/* The reason has the last line of the command's output. No process of its group is left. */
int probe_command(char *const argv[], uint64_t timeout_ms, struct err *err);
