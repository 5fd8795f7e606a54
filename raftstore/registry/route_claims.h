/* SPDX-License-Identifier: Apache-2.0 */
/* Each stored or running revision claims the routes of its Publish=. A claim is a key of INDEX_ROUTES, so all
 * replicas share it, and route_table.h need not read any unit. This file also says which
 * credential is the table, and which units get it. Pure. */
#pragma once

#include "raftstore/registry/registry.h"

/* The words of a claim. Sorted, the claims of one name and path are adjacent, and the best rank is first. The
 * port is 0 if only the instances know it. The value is the target of a redirect, or CLAIM_NONE.
 *
 * PublishAllow= and PublishPassword= are claims, too. Their name is "!KIND!SERVICE", their scheme is the
 * kind, and their value is that of the rule. */
enum {
    CLAIM_NAME,
    CLAIM_PATH,
    CLAIM_RANK,
    CLAIM_SCHEME,
    CLAIM_SERVICE,
    CLAIM_PORT,
    CLAIM_VALUE,
    CLAIM_WORDS
};
#define CLAIM_NONE  "-"
#define CLAIM_GUARD '!'

/* The 'user' of the table's credential. */
#define ROUTE_TABLE_WRITER "the leader"

struct registry_credential;

/* A user of an earlier version may have given the table's name to a credential. That one stays an ordinary
 * credential until it is removed, and meanwhile there is no table. Both functions accept NULL. */
bool route_is_table(const struct registry_credential *credential);
bool route_table_is_displaced_by(const struct registry_credential *same_name);

/* Whether the unit names the table. No pattern matches it, or each route would restart unrelated units. */
bool route_table_is_loaded_by(const struct registry_unit *unit);
/* publish_add_proxy_parts() for a stored unit. */
void route_add_proxy_parts(const struct registry_unit *loader, struct strlist *parts);

/* Adds the unit's claims. They may repeat. */
void route_add_claims(const struct registry_unit *unit, struct strlist *keys);
