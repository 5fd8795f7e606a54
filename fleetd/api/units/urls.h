/* SPDX-License-Identifier: Apache-2.0 */
/* Publish= in the API: the checks of a change, and the state of each URL. */
#pragma once

#include "fleetd/api/request.h"
#include "fleetd/api/units/rules.h"

/* Refuses a name and path of another service and a cluster without a service network (-EINVAL), and too many
 * URLs (-E2BIG). 'changed' is sorted. 'pruned' are further units that the request destroys. */
int api_urls_check(const struct registry *registry, const struct scheduler *scheduler,
                   const struct api_unit_after *changed, size_t count, const struct strlist *pruned,
                   struct err *err);
/* The same for the revisions that rollbacks bring back. */
int api_urls_check_rollbacks(const struct api_request *request, const Fleet__ChangeRollouts *rollbacks,
                             struct err *err);

/* Appends a PublishedURL (docs/api) for each URL of the unit's newest revision that 'array' lacks. A template
 * stands for its replicas. Only on the leader. */
void api_urls_add(const struct api_request *request, const struct registry_unit *unit, json_t *array);
