/* SPDX-License-Identifier: Apache-2.0 */
/* The requests that the dashboard passes to fleetd. Everything else is refused, whatever the user's role. */
#pragma once

#include <jansson.h>

enum dashboard_access {
    DASHBOARD_REFUSED,
    DASHBOARD_READS,
    DASHBOARD_CHANGES, /* Only with --allow-changes. */
};

/* 'path' is below /fleet/v1/, and is not escaped. 'body' is NULL for GET. */
enum dashboard_access dashboard_route(const char *method, const char *path, const json_t *body);
