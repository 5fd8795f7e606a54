/* SPDX-License-Identifier: Apache-2.0 */
/* Counts what the cluster's units do, from the lists of the API. The caller owns the results. */
#pragma once

#include "fleetctl/overview/facts.h"

/* {"running": 6, "starting": 0, ...}. Templates run nowhere, and are not counted. */
json_t *overview_count_units(const struct overview *o);

/* An object whose keys are the units that count as "waiting". */
json_t *overview_waiting_units(const struct overview *o);

/* [{"name": "web@.service", "wanted": 4, "active": 2}, ...]: the templates with started instances or with
 * replicas, but not those of jobs. */
json_t *overview_count_instances(const struct overview *o);

/* "rebooting" or "shutting down", for an item of GET /machines; NULL: neither. */
const char *overview_planned_absence(const json_t *machine);

/* Whether the item of GET /units is to be on a machine, and has none. */
bool overview_lacks_machine(const json_t *unit);
