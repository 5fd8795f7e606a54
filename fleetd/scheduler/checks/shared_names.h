/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the units that use a name after a transaction, each with its application. These are the names that
 * two applications can share, besides those of units and containers, and URLs. */
#pragma once

#include "fleetd/scheduler/checks/changes.h"

enum name_kind {
    NAME_SERVICE,    /* The unit announces it: its own name, or that of a port. */
    NAME_DATA,       /* The unit writes a state directory, a volume or a path, and is no mere job. */
    NAME_NEED,       /* A service in its Needs=. */
    NAME_NETWORK,    /* A Podman network that a Quadlet file defines. */
    NAME_CREDENTIAL, /* A credential that the unit names without a pattern. */
    NAME_KIND_COUNT,
};

struct application {
    uint64_t set;          /* 0: the unit belongs to none. */
    const char *directory; /* As stored; may be NULL. */
};

/* A template stands for its replicas. */
struct name_user {
    const char *unit;
    const struct requirements *requirements;
    struct application application;
};

/* The application of the unit after the transaction. */
struct application application_after(const struct unit_changes *changes, const char *unit);
/* "db.service of application shop (/srv/shop)". The caller owns the text. */
char *application_describe_unit(const char *unit, struct application application);

/* Appends the names of this kind that a unit uses. */
void shared_names_add(const struct unit_changes *changes, enum name_kind kind, const char *unit,
                      const struct requirements *requirements, struct strlist *ret);
/* Whether the changed unit uses the name already, with its present file, or one to which its rollout goes on
 * or back.
 */
bool shared_name_was_used(const struct unit_changes *changes, enum name_kind kind,
                          const struct unit_change *change, const char *name);
/* Whether the unit's Publish= leads to this service. */
bool shared_name_is_published(const char *unit, const struct requirements *requirements, const char *service);

/* The users of the name. For the kinds from NAME_NEED on, units without an application are left out. A mere
 * name of ports, which no unit has or needs, has no users. Borrowed until changes_done(). */
const struct name_users *shared_name_users(struct unit_changes *changes, enum name_kind kind,
                                           const char *name);
