/* SPDX-License-Identifier: Apache-2.0 */
/* The credentials that the cluster gives to units (docs/design/credentials.md). Pure.
 *
 * The registry has only the current value of each. It remembers the name of a credential that was removed, or
 * restored without its value, so that no unit starts without it. Credentials are borrowed until the next
 * command.
 *
 * A record with a name such as "publish.*" is a prefix: it has a scope, and no value. A machine gets a value
 * only if the credential's own scope and those of all its prefixes allow it. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uthash.h>

#include "base/err.h"
#include "base/str.h"
#include "protocol/fleet.pb-c.h"
#include "raftstore/registry/scopes.h"
#include "units/credentials/uses.h"

#define CREDENTIALS_MAX       4096u               /* Names. Removed ones make room for new ones. */
#define CREDENTIALS_BYTES_MAX (64u * 1024 * 1024) /* Of all values. */
#define CREDENTIAL_SCOPE_MAX  1024u               /* Machines in 'only_on'. */

/* The number of CompactLog commands after a value was replaced or removed. libraft keeps two snapshots, and
 * the segment that was open during the last one. So two take the value off a disk, and one is spare. */
#define CREDENTIAL_COMPACTIONS 3u

struct registry;
struct registry_unit;

struct registry_credential {
    char *name;
    Fleet__CredentialState state; /* SET, REMOVED, NOT_RESTORED or PREFIX. */
    uint8_t *value;               /* NULL unless it is set. */
    size_t size;
    struct strlist only_on; /* Its scope (scopes.h). */
    unsigned version;       /* Counts its values, from 1. */
    uint64_t since;         /* The registry's version when it got this value. */
    uint64_t wall_ms;       /* When it was last changed. */
    char *user;             /* Who has done that. */
    struct registry_credential *scoped_prev, *scoped_next; /* Of those with 'only_on'. */
    UT_hash_handle hh;
};

/* A list of borrowed credentials. The caller frees 'items'. */
struct credential_list {
    const struct registry_credential **items;
    size_t count, capacity;
};
void credential_list_done(struct credential_list *list);

/* Also one without a value. NULL: the cluster does not know the name. */
const struct registry_credential *registry_credential(const struct registry *registry, const char *name);
/* All of them, by name. */
void registry_list_credentials(const struct registry *registry, struct credential_list *ret);
void registry_list_prefixes(const struct registry *registry, struct credential_list *ret);
bool registry_has_credentials(const struct registry *registry);

/* The credentials that a unit needs from the cluster, each once, by name. A pattern does not need a removed
 * credential, unless it matches no other and has no default. */
void registry_credentials_for(const struct registry *registry, const struct credential_uses *uses,
                              struct credential_list *ret);

/* These three accept NULL. */
bool registry_credential_is_set(const struct registry_credential *credential);
bool registry_credential_has_value(const struct registry_credential *credential, const void *value,
                                   size_t size);
bool registry_credential_has_scope(const struct registry_credential *credential, const struct strlist *scope);

/* The record whose scope keeps the value from the machine: the credential itself, or a prefix. One that never
 * had the machine comes before one whose entry has lapsed. NULL: the machine may get the value. */
const struct registry_credential *registry_credential_withholder(const struct registry *registry,
                                                                 const struct registry_credential *credential,
                                                                 const char *machine_id);

/* A credential or prefix that the unit needs and that the machine may not get; or NULL. 'stays': the unit is
 * on the machine already, so SCOPE_LAPSED_IN_USE is enough. */
const struct registry_credential *registry_denied_credential(const struct registry *registry,
                                                             const struct credential_uses *uses,
                                                             const char *machine_id, bool stays);

/* The first credential, by name, in whose scope the machine's entry has lapsed; or NULL. */
const struct registry_credential *registry_lapsed_credential(const struct registry *registry,
                                                             const char *machine_id);

/* Whether the registry can store a value of this size for this number of machines: -EINVAL, -E2BIG or
 * -ENOSPC. The leader asks first, because the value of a refused command would stay in the log. */
int registry_check_credential(const struct registry *registry, const char *name, size_t size, size_t machines,
                              struct err *err);

/* Whether a new value restarts the unit. Jobs, commands that do not stay active, and units that are not
 * launched get it at their next start. */
bool credential_restarts(const struct registry_unit *unit);
/* Whether the unit is a stopped template, and a new value restarts replicas that were started by their names.
 * Its rolling restart has the desired state "loaded", and so starts no other replica. */
bool credential_restarts_replicas(const struct registry *registry, const struct registry_unit *unit);
/* Makes 'change' the rolling restart that gives the unit a new value. */
void credential_fill_restart(const struct registry *registry, const struct registry_unit *unit,
                             Fleet__UnitChange *change);

/* Whether the unit's rollout is paused, and some instance has another revision than the newest one. A restart
 * would bring the paused revision to all of them. */
bool credential_meets_pause(const struct registry *registry, const struct registry_unit *unit);

/* Whether a rolling restart of the unit has begun since the credential got its value. */
bool credential_has_restarted(const struct registry_credential *credential, const struct registry_unit *unit);

/* How many CompactLog commands the leader has yet to propose. */
unsigned registry_compactions_due(const struct registry *registry);

/* For new_history.c: leaves only the names, like a backup without values. */
void registry_credentials_drop_values(struct registry *registry);
