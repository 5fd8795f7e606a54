/* SPDX-License-Identifier: Apache-2.0 */
/* The credentials that one written unit has, each with the key of its file (values.h). The written unit's
 * tokens record them:
 *
 *      web.service/17-db    the value of credential "db" that the registry has had since its version 17
 *      web.service/0-db     "db" is missing. There is no such file, so systemd refuses to start the unit
 *      ?db                  neither the cluster nor the host has "db", so systemd starts the unit without it
 *      web.service/mounted.HASH   the directory with the values that MountCredentials= mounts
 *
 * Each value has a file of its own, so a process that systemd restarts finds the value that it had. Pure. */
#pragma once

#include <stdint.h>

#include "fleetd/agent/prepare/written_unit.h"
#include "units/credentials/uses.h"

#define GRANT_MOUNT_POINT "/run/fleet-credentials" /* In the unit's own mount namespace. */
/* EXIT_CREDENTIALS of systemd.exec(5), and its causes. */
#define GRANT_FAILED_STATUS "exit status 243"
#define GRANT_FAILURE       "one of its credentials is missing, or all take more than 1 MiB in whole pages"
#define GRANT_STEP          "credentials" /* The name of the step, and of its tokens. */

/* The caller owns the results. */
char *grant_key(const char *unit, const char *name, uint64_t since);
char *grant_absent(const char *name);

/* The credential's name in a key; NULL: the token is that of an absent credential, or of a directory. */
const char *grant_name(const char *token);
/* 0: the token has no value. */
uint64_t grant_since(const char *token);
/* The token of a value of this credential, or NULL. */
const char *grant_find(const struct strlist *tokens, const char *name);

/* For a unit with MountCredentials=: appends the ID and the key of each mounted value, and returns the key of
 * their directory. The caller owns it. */
char *grant_mount(const char *unit, const struct strlist *tokens, const struct credential_uses *uses,
                  struct strlist *ids, struct strlist *keys);

/* Adds a line LoadCredential=ID:PATH for each use of each key that is not mounted. It replaces the unit's own
 * line for that ID.
 */
void grant_write(const struct strlist *tokens, const struct credential_uses *uses, const char *directory,
                 struct written_unit *unit);

/* What a machine reports: the newest value, the number of values, and the absent names with blanks between
 * them. The caller owns the text. */
uint64_t grant_newest(const struct strlist *tokens);
uint32_t grant_count(const struct strlist *tokens);
char *grant_absent_names(const struct strlist *tokens);
