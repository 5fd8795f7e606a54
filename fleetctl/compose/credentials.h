/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a Compose file's secrets with the cluster's credentials, and stores them. No request returns a
 * value: the leader only says whether it is equal. */
#pragma once

#include "fleetctl/compose/state.h"

/* Adds the file's secrets to the edit. */
void compose_credentials_find(struct compose *c);

/* Compares their values with the cluster's, and finds those that are to be set. Comes after compose_keep().
 */
void compose_credentials_compare(struct compose *c);

/* ctl_api_expect() for that comparison. */
void compose_credentials_expect(struct compose *c);

/* A copy of a request's units for a dry run, which would be refused for the credentials that are yet to be
 * stored. */
json_t *compose_credentials_omit(struct compose *c, const json_t *units);

/* Stores the missing and the changed ones. The latter restart their units once, except those in 'released'.
 */
int compose_credentials_store(struct compose *c, struct err *err);

/* After the change: names the credentials that have lost their units, or removes those of a preview. */
void compose_credentials_tidy(struct compose *c);
