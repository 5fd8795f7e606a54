/* SPDX-License-Identifier: Apache-2.0 */
/* Unit names: their parts, the rules for them, and how fleetctl completes them (tests/COMPATIBILITY.md,
 * rows 1.4, 2.1 and 2.2). */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"

#define UNIT_NAME_MAX 256 /* Bytes, without the NUL. systemd's limit is 255. */

/* The parts of a name, as pointers into it. */
struct unit_name_parts {
    size_t prefix_size;   /* %p: the name up to the first '@' before its last dot; if it has none, the name
                             without its suffix. */
    size_t name_size;     /* %N: the name without its suffix. */
    bool has_at;          /* The name has an '@' before its suffix. */
    const char *instance; /* %i: empty for templates and for plain names. Not NUL-terminated. */
    size_t instance_size; /* Bytes of 'instance'. */
    const char *suffix;   /* ".service", with the dot. */
};

/* Returns -EINVAL if the name has no dot, and so is no unit name. Checks nothing else. */
int unit_name_split(const char *name, struct unit_name_parts *ret);

/* Checks a name by the rules of the first fleet (tests/COMPATIBILITY.md, row 2.2). Also refuses types that
 * systemd cannot load from a file (busname, snapshot, scope), the names of fleet's own units, which are on
 * every host, and names that consist of a type alone (".service"), which systemd does not accept. Returns
 * -EINVAL. */
int unit_name_check(const char *name, struct err *err);

/* Checks the name of a unit that is stored already. Accepts in addition what fleet 2.1 has stored: names
 * that consist of a type alone, and the names of fleet's own units except fleetd.service and
 * fleet-lease.service. */
int unit_name_check_stored(const char *name, struct err *err);

/* The agent has systemd load new content under this name (fleetd/agent/systemd/unload.h). */
#define UNIT_NAME_TRIAL "fleetd-trial@"

/* Whether the name is one of fleet's own units. */
bool unit_name_is_own(const char *name);

/* Whether a running unit of this name must be restarted to apply new content. False for targets (starting
 * them again pulls in new units), slices (systemd applies new limits when it reloads) and devices. */
bool unit_name_restarts(const char *name);

/* Whether systemd can stop a unit of this name. False for devices: they are active while they are plugged
 * in. */
bool unit_name_stops(const char *name);

/* Whether the name of a unit can end in 'tail', which may be only a part of a type ("ice"), or empty. */
bool unit_name_may_end_in(const char *tail);

bool unit_name_is_template(const char *name); /* foo@.service */
bool unit_name_is_instance(const char *name); /* foo@bar.service */

/* Returns foo@.service for foo@bar.service, and NULL for names that are no instance. The caller owns it. */
char *unit_name_template(const char *name);

/* The opposite: foo@bar.service for foo@.service and "bar". Other names are copied. The caller owns it. */
char *unit_name_instance(const char *name, const char *instance);

/* "bar" for foo@bar.service; "" for other names. The caller owns it. */
char *unit_name_instance_of(const char *name);

/* Turns a user's argument into a unit name: appends the default suffix if the argument ends in no known
 * type, and then takes the last component of the path. The caller owns it. */
char *unit_name_mangle(const char *arg);

/* Only appends the suffix: this is the path of a local file. The caller owns it. */
char *unit_name_mangle_path(const char *arg);

/* Replaces %n, %N, %p and %i in 'text' for the unit 'name', one after the other (tests/COMPATIBILITY.md,
 * row 2.4); other specifiers stay. Replaces nothing if 'name' has no dot, or has a '%': unit_name_check()
 * refuses such names. The result can be UNIT_NAME_MAX / 2 times as long as 'text'. The caller owns it. */
char *unit_name_expand(const char *name, const char *text);

/* At most so large is the result for any name. */
size_t unit_name_expanded_max(const char *text);

/* The same for the name of a template, but leaves what differs for each of its instances: %n, %N and %i. */
char *unit_name_expand_template(const char *name, const char *text);

/* Whether 'text' has one of these three. */
bool unit_name_text_varies(const char *text);
