/* SPDX-License-Identifier: Apache-2.0 */
/* Records in the registry that a copy serves a site, or gives a page there, and finds the pages that are
 * lost. Only the beginning of a rollout takes such a record back (rollouts/urls_before.h). */
#pragma once

#include "fleetd/scheduler/problems/findings.h"
#include "fleetd/scheduler/state.h"

extern const struct unit_batch served_sites_batch;

/* Finds the problem page-lost. Of a template's replicas, only the first one has it. Returns whether there is
 * a finding; 'out' may be NULL. */
bool sites_find_lost_page(const struct scheduler *scheduler, const struct registry_unit *unit,
                          struct findings *out);
