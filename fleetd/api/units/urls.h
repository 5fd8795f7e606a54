/* SPDX-License-Identifier: Apache-2.0 */
/* Publish= in the API: the state of each URL. */
#pragma once

#include "fleetd/api/request.h"

/* Appends a PublishedURL (docs/api) for each URL of the unit's newest revision that 'array' lacks. A template
 * stands for its replicas. Only on the leader. */
void api_urls_add(const struct api_request *request, const struct registry_unit *unit, json_t *array);
