/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the machines' warnings about applied units, such as that an announced port leads nowhere. */
#pragma once

#include "fleetctl/ctl.h"

/* Where units were written. All zero: their names say that. */
struct unit_places {
    const char *(*find)(void *data, const char *unit); /* Borrowed. NULL: its name says that. */
    void *data;
};

/* Waits some seconds at most for the first probes. The units have their results already, so an error or
 * Ctrl-C only ends the output. */
void unit_warnings_print(struct ctl *ctl, const struct strlist *units, const struct unit_places *places);

/* ctl_api_expect() for that. */
void unit_warnings_expect(struct ctl *ctl, const struct strlist *units);
