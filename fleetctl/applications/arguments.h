/* SPDX-License-Identifier: Apache-2.0 */
/* An argument that ends in "/" names an application. It is resolved once, before the verb runs, and then
 * acts like a pattern that matches the application's units. */
#pragma once

#include "fleetctl/ctl.h"

#define APPLICATIONS_TOO_OLD \
    "the leader's fleetd is too old for names of applications; upgrade all hosts to 3.0.0 or newer"

/* What a verb does to the applications that it is given. */
enum application_use {
    APPLICATION_READ,
    APPLICATION_READ_WHOLE, /* It needs more than the units, which takes a further request. */
    APPLICATION_CHANGE,
    APPLICATION_STOP,
    APPLICATION_DESTROY,
    /* Also finds a destroyed one, which has only "directory", and the "units" that have left data. */
    APPLICATION_CLEAN,
};

bool application_is_argument(const char *arg);

/* Reads the applications among 'args' into ctl->applications: the members of GET /applications and of
 * /applications/ID, with "units" and "triggered" as objects by name. With APPLICATION_READ, the other members
 * of /applications/ID may be absent. Prints errors, and returns an enum
 * ctl_exit. A local directory that only has the application's name gets a warning, or is refused if 'use'
 * could do harm. */
int applications_resolve(struct ctl *ctl, const struct strlist *args, enum application_use use);

/* For arguments that name no unit: a person may have forgotten the slash. Prints "To PURPOSE the application
 * shop: fleetctl VERB shop/" for each that is an application's name. */
void applications_suggest(struct ctl *ctl, const struct strlist *args, const char *purpose, const char *verb);

/* Whether one of the resolved applications has the unit. */
bool applications_have(const struct ctl *ctl, const char *unit);

/* Both are false if 'arg' names no application. */
bool application_has(const struct ctl *ctl, const char *arg, const char *unit);
bool application_triggers(const struct ctl *ctl, const char *arg, const char *unit);

/* The server's form of a pattern or application. The caller owns it. */
char *application_pattern(const struct ctl *ctl, const char *arg);
