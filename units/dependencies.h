/* SPDX-License-Identifier: Apache-2.0 */
/* The services that a unit names in systemd's own dependencies. fleet reads them because some of these
 * services may be jobs, which systemd alone would run again with each start of the unit. Plain data. */
#pragma once

#include <stdbool.h>

#include "base/str.h"
#include "units/file.h"

#define DEPENDENCIES_MAX 64 /* In each list. Further ones are left out. */

struct dependencies {
    struct strlist required, wanted, after; /* Requires=, Wants=, After=; each name once. */
    struct strlist restarts_with;           /* Units of any type whose restart systemd passes on. */
    bool vary; /* One of these options, or Needs=, has a specifier: instances may differ. */
};

/* Replaces specifiers for the unit 'name', which may be NULL. Names that keep a specifier are left out. */
void dependencies_read(struct dependencies *dependencies, const struct unit_file *file, const char *name);
void dependencies_done(struct dependencies *dependencies);
