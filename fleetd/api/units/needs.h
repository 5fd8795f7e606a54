/* SPDX-License-Identifier: Apache-2.0 */
/* Needs= in the API: checks of the units that a request changes, and what a waiting unit tells its client. */
#pragma once

#include <jansson.h>

#include "fleetd/api/units/rules.h"
#include "fleetd/scheduler/need_cause.h"

/* Refuses a cluster without a service network: -EINVAL, with the command that sets a free range. 'feature'
 * needs the network, as in "Publish=". */
int api_require_service_network(const struct registry *registry, const struct scheduler *scheduler,
                                const char *feature, struct err *err);

/* Refuses a Needs= that names a unit which is no job, a change that cannot wait for its job, an alias that
 * cannot resolve, and cycles. -EINVAL. Sorts 'changed'. */
int api_needs_check(const struct registry *registry, const struct scheduler *scheduler,
                    struct api_unit_after *changed, size_t count, struct err *err);

/* Adds the needs of the changed units that no unit will provide. Call it after api_needs_check(). 'pruned'
 * are further units that the request destroys. */
void api_needs_add_missing(const struct registry *registry, const struct api_unit_after *changed,
                           size_t count, const struct strlist *pruned, struct strlist *missing);

/* Adds to the member "warnings" for each of these needs that the unit has. 'requirements' may be NULL. */
void api_needs_warn(json_t *json, const struct requirements *requirements, const struct strlist *missing);

/* The same for DynamicPort=yes in a cluster without a service network. */
void api_ports_warn(json_t *json, const struct registry *registry, const struct scheduler *scheduler,
                    const struct requirements *requirements, bool has_srv_client);

/* Whether the unit, or one of its replicas, has not started because of its needs. */
bool api_waits_for_needs(const struct registry *registry, const struct scheduler *scheduler,
                         const struct registry_unit *unit);

/* Adds the member "need" (docs/api) for a unit that waits for a service or a job. 'unit' may be NULL. */
void api_need_set(json_t *json, const struct scheduler *scheduler, const struct registry_unit *unit);
/* The same for the unit's rollout. */
void api_need_set_of_rollout(json_t *json, const struct scheduler *scheduler,
                             const struct registry_unit *unit);
