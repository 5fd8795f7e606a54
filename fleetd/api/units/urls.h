/* SPDX-License-Identifier: Apache-2.0 */
/* Publish= in the API: the state of each URL. */
#pragma once

#include "fleetd/api/credentials/delivery.h"

/* Notes whether the proxies have the route of one of the unit's URLs, and an instance has its port open. */
void urls_check(const struct api_request *request, const struct registry_unit *unit,
                const struct published_url *url, struct delivery *ret);

/* The same, but whatever the state of the proxies is. */
void urls_check_route(const struct api_request *request, const struct registry_unit *unit,
                      const struct published_url *url, struct delivery *ret);

/* Appends a PublishedURL (docs/api) for each URL of the unit's newest revision that 'array' lacks. A template
 * stands for its replicas. Only on the leader. */
void api_urls_add(const struct api_request *request, const struct registry_unit *unit, json_t *array);
