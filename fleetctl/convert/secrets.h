/* SPDX-License-Identifier: Apache-2.0 */
/* Names the credentials of a service. A direct conversion has one for each service and target, so that no
 * edit of one service renames the credential of another. A target is a variable, or a path in the container.
 */
#pragma once

#include "fleetctl/convert/draft.h"

/* Adds target -> struct variable: the credential, for each Secret= of a unit, which may be NULL. */
void secrets_list(struct project *p, const struct unit_file *unit, struct name_map *ret);

/* The credential that the service's stored unit has for the target; NULL: it has none. */
const char *secrets_find_stored(const struct draft *d, const char *target);

/* Returns the credential. "convert" names it after 'name'. The source's value may have placeholders. */
const char *secrets_add(struct draft *d, struct position at, const char *target, const char *name,
                        struct project_credential source);

/* What is public of a secret text: "postgres://shop:***@db", or "***". */
const char *secrets_outline(struct project *p, const char *text);

/* The credential that a direct conversion makes for a variable or a file: "shop-db.POSTGRES_PASSWORD". */
const char *secrets_new_name(const struct draft *d, const char *target);
