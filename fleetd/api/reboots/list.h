/* SPDX-License-Identifier: Apache-2.0 */
/* The queue of reboots as JSON. */
#pragma once

#include <jansson.h>

#include "fleetd/api/request.h"

/* The answer to GET /reboots. The caller owns it. */
json_t *api_reboots_json(const struct api_request *request);
