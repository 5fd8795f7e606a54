/* SPDX-License-Identifier: Apache-2.0 */
/* Compares responses with the OpenAPI description. api-world.c does that for every response of every test.
 *
 * The check is stricter than JSON Schema: an object with "properties" may have no other members, unless it
 * has "additionalProperties". The description itself allows them, because later versions add members. */
#pragma once

#include <jansson.h>

#include "base/err.h"
#include "fleetd/api/api.h"

/* The whole description. It is borrowed, like the results below. */
json_t *description_get(void);

/* What a "$ref" names, or 'json' itself if it is no reference. */
json_t *description_resolve(json_t *json);

/* The operation for a request, or NULL. */
json_t *description_operation(const char *method, const char *path);

/* Returns -EINVAL with a text if the response contradicts the operation. */
int description_check(json_t *operation, const struct api_answer *answer, struct err *err);
