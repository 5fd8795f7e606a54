/* SPDX-License-Identifier: Apache-2.0 */
/* What stops while the machines of a request reboot. The leader checks each machine again at its turn. */
#pragma once

#include <jansson.h>

#include "base/str.h"
#include "fleetd/api/request.h"

/* Sets "stops" and "unchecked" in 'answer'. Returns NULL, or why the request needs "allowDowntime"; the
 * caller owns the text. */
char *api_preview_reboots(const struct api_request *request, const struct strlist *machine_ids,
                          bool allows_downtime, json_t *answer);
