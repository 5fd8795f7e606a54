/* SPDX-License-Identifier: Apache-2.0 */
/* An argument that ends in "/" names an application. It is resolved once, before the verb runs, and then
 * acts like a pattern that matches the application's units. */
#pragma once

#include "fleetctl/ctl.h"

#define APPLICATIONS_TOO_OLD \
    "the leader's fleetd is too old for names of applications; upgrade all hosts to 3.0.0 or newer"

bool application_is_argument(const char *arg);

/* Reads the applications among 'args' into ctl->applications: the members of GET /applications and of
 * /applications/ID, with "units" and "triggered" as objects by name. Prints errors, and returns an enum
 * ctl_exit. With 'destroys', a local directory does not stand for another directory of its name. */
int applications_resolve(struct ctl *ctl, const struct strlist *args, bool destroys);

/* Whether one of the resolved applications has the unit. */
bool applications_have(const struct ctl *ctl, const char *unit);

/* Both are false if 'arg' names no application. */
bool application_has(const struct ctl *ctl, const char *arg, const char *unit);
bool application_triggers(const struct ctl *ctl, const char *arg, const char *unit);

/* The server's form of a pattern or application. The caller owns it. */
char *application_pattern(const struct ctl *ctl, const char *arg);
