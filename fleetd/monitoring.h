/* SPDX-License-Identifier: Apache-2.0 */
/* What each host tells a monitoring system by itself, also without a leader: /healthz, /readyz and
 * /metrics/units. It also keeps the clients of 'metrics_listen' to the paths for monitoring. */
#pragma once

#include <stdbool.h>

#include "fleetd/api/router.h"

#define MONITORING_UNITS_MAX 1000u /* In /metrics/units. Further units are only counted. */

struct parts;

/* Whether the client came through 'metrics_listen'. Such a client has no role. */
bool monitoring_is_client(const struct http_request *request);

/* Returns whether the request was answered. Otherwise it goes to the router: if it came through
 * 'metrics_listen', as that of a viewer. */
bool monitoring_request(const struct parts *parts, struct router *router, struct http_request *request);
