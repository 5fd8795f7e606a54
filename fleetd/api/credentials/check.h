/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the credentials that a unit file names, before the file is stored. docs/design/credentials.md has
 * the rules. */
#pragma once

#include "fleetd/api/credentials/survey.h"
#include "units/credentials/uses.h"

struct credential_check {
    const struct registry *registry;
    const struct survey *survey; /* NULL: the machines were not asked yet. */
    struct strlist unknown;      /* Without a survey: the names that it must ask for. */
    struct strlist missing;      /* The names for which a unit was refused. */
};

/* 'stored': what the unit or its template names so far; may be NULL. 'is_new': the unit file changes;
 * otherwise there are only warnings. Appends to 'warnings'. Returns -EINVAL or -E2BIG. */
int credential_check_unit(struct credential_check *check, const struct credential_uses *uses,
                          const struct credential_uses *stored, bool is_new, struct strlist *warnings,
                          struct err *err);

/* The bytes of all credentials of a unit, if the credential 'name' had 'size' bytes. 'name' may be NULL. */
size_t credential_check_size(const struct registry *registry, const struct credential_uses *uses,
                             const char *name, size_t size);
