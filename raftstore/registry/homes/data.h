/* SPDX-License-Identifier: Apache-2.0 */
/* Where data is, by its name: a state directory, a volume or a path (units/local_state/rules.h). Each home
 * lists the names of its data. A unit without a home goes to the home that has the data which it names
 * (docs/design/local-state.md). The names come from unit files, and never from a machine. */
#pragma once

#include "raftstore/registry/homes/homes.h"

#define HOME_DATA_MAX 64u /* Names in one home. */

struct registry_revision;

struct data_user {
    const char *unit;
    const struct requirements *requirements;
    const char *machine_id; /* Data on this machine is preferred; "": none is. */
};

struct data_place {
    const struct registry_home *home; /* NULL: no other unit has the data. */
    bool binds;    /* If not, the user's own rules may ask for another machine, and they count more. */
    bool attracts; /* No rule but MachineOf= does that. */
};

/* The names of the units whose homes have this data, the newest home last. */
const struct strlist *registry_data_owners(const struct registry *registry, const char *name);

/* The best home with the data 'name'; if that is NULL, with any data of the user. */
struct data_place registry_find_data(const struct registry *registry, const struct data_user *user,
                                     const char *name);
struct data_place registry_data_of(const struct registry *registry, const struct registry_unit *unit);
/* The home of the unit's anchor, unless the unit is placed on another machine; or NULL. */
const struct registry_home *registry_anchor_home(const struct registry *registry,
                                                 const struct registry_unit *unit);
/* Whether no rule of the unit speaks against the machine of 'owner'. */
bool registry_may_follow(const struct registry_unit *unit, const struct registry_unit *owner);
/* Whether data binds the unit to a machine, and would not with the requirements 'after'. */
bool registry_ends_binding(const struct registry *registry, const struct registry_unit *unit,
                           const struct requirements *after);
/* Whether an update in one stop removes the unit at its verdict (restore_points/points.h). */
bool registry_awaits_removal(const struct registry *registry, const char *unit);
/* Why the home of another unit binds this one, for people. */
const char *registry_binding_cause(const struct registry *registry, const struct registry_unit *unit);

/* Data that the revision writes, and that has not come to the instance's later home; NULL: there is none. */
const char *registry_absent_data(const struct registry *registry, const struct registry_unit *instance,
                                 const struct registry_revision *revision);

/* ---- for the registry itself ---- */

void registry_data_add(struct registry *registry, struct registry_home *home, const struct strlist *names);
/* 'names' may be the home's own list. */
void registry_data_remove(struct registry *registry, struct registry_home *home, const struct strlist *names);

/* How to run the unit again if its home will not return. It names the add-on "backup" if the cluster has it.
 */
char *registry_home_restore_text(const struct registry *registry, const char *unit);
