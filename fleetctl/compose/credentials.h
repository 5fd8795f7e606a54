/* SPDX-License-Identifier: Apache-2.0 */
/* Compares a Compose file's secrets with the cluster's credentials, and stores them. No request returns a
 * value: the leader only says whether it is equal. */
#pragma once

#include "fleetctl/compose/state.h"

/* Finds the missing credentials. Objects to one that has no value here either. */
void compose_credentials_find(struct compose *c);

/* Objects to another value, and to a value that a service loses. Comes after compose_keep(). */
void compose_credentials_guard(struct compose *c);

/* The value of RECORD_SECRET. */
const char *compose_credential_record(struct project *p, const struct project_credential *credential);

/* A copy of a request's units for a dry run, which would be refused for the credentials that are yet to be
 * stored. */
json_t *compose_credentials_omit(struct compose *c, const json_t *units);

/* Stores the missing and the changed ones. The latter restart their units once, except those in 'released'.
 */
int compose_credentials_store(struct compose *c, struct err *err);

/* After the change: names the credentials that have lost their units, or removes those of a preview. */
void compose_credentials_tidy(struct compose *c);
