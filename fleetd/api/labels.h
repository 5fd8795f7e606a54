/* SPDX-License-Identifier: Apache-2.0 */
/* The labels of units in answers, and the parameter label= of lists, which chooses units by them. */
#pragma once

#include <jansson.h>
#include <stdbool.h>

#include "fleetd/api/request.h"
#include "raftstore/registry/registry.h"
#include "units/selector.h"

/* Reads all parameters label= of the request; *ret is empty before. Fails with -EINVAL. */
int api_labels_read(const struct api_request *request, struct selector *ret, struct err *err);

/* Whether the labels of the unit are as the request wants them. 'unit' may be NULL: what a machine reports
 * may have been destroyed, and no request with labels means it. */
bool api_labels_fit(const struct selector *s, const struct registry_unit *unit);

/* Sets "labels", unless the unit has none or is NULL. */
void api_labels_set(json_t *json, const struct registry_unit *unit);
