/* SPDX-License-Identifier: Apache-2.0 */
/* GET /notices, PUT /notices/TOPIC, and the notices of an application. */
#pragma once

#include "fleetd/api/request.h"

/* One item for each topic of the application's units, with the worst state and the oldest time. The caller
 * owns the array. */
json_t *api_application_notices_json(const struct api_request *request, const char *id);

/* The notices about one unit. The caller owns the array. */
json_t *api_unit_notices_json(const struct api_request *request, const char *unit);

/* Charges a change to the budget of the caller's machine. Returns -EAGAIN if that is used up. */
int api_take_unit_change(const struct api_request *request, bool is_repeated, struct err *err);
