/* SPDX-License-Identifier: Apache-2.0 */
/* Each stored or running revision claims the routes of its Publish=. A claim is a key of INDEX_ROUTES, so all
 * replicas share it, and route_table.h need not read any unit. Pure. */
#pragma once

#include "raftstore/registry/registry.h"

/* The words of a claim. Sorted, the claims of one name and path are adjacent, and the best rank is first. The
 * port is 0 if only the instances know it. */
enum { CLAIM_NAME, CLAIM_PATH, CLAIM_RANK, CLAIM_SCHEME, CLAIM_SERVICE, CLAIM_PORT, CLAIM_WORDS };

/* Adds the unit's claims. They may repeat. */
void route_add_claims(const struct registry_unit *unit, struct strlist *keys);
