/* SPDX-License-Identifier: Apache-2.0 */
/* What only the leader knows of a Compose file, and says in its response to the dry run: an external volume
 * that no machine has, and a new service that fits on no machine. */
#pragma once

#include "fleetctl/compose/state.h"

/* Asks for each external volume that is new to the project, in the request's unit of its first service. */
void compose_expect_volumes(struct compose *c, json_t *units);

/* The 'check_trial' of struct apply_source_type. */
int compose_check_trial(struct apply_source *source, const json_t *trial, bool is_dry_run, struct err *err);
