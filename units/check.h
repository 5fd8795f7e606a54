/* SPDX-License-Identifier: Apache-2.0 */
/* Whether the cluster accepts a unit file. fleetctl and the API both decide it here, so they agree. */
#pragma once

#include "base/err.h"
#include "units/file.h"

/* Refuses a file that cannot be written back as it is, invalid [X-Fleet] options, and options that a unit of
 * this name cannot have: -EINVAL, or -E2BIG beyond a limit. */
int unit_check(const char *name, const struct unit_file *file, struct err *err);

/* Refuses an instance whose name makes Announce= or Needs= of its template invalid, as 10 does with the port
 * 808%i: -EINVAL. unit_check() does this for the numbers up to Replicas=. */
int unit_check_instance(const char *name, const struct unit_file *file, struct err *err);
