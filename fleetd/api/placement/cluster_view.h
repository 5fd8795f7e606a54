/* SPDX-License-Identifier: Apache-2.0 */
/* The whole state of the cluster as JSON, for other schedulers (docs/reference/external-schedulers.md):
 * machines, units, and where which of them is. */
#pragma once

#include "fleetd/api/request.h"

/* Adds the answer's pages to 'ret'. All show the present moment. Each but the last one names the next one:
 * 'id', a hyphen, and its place in the list. 'only': the units of this scheduler; "": all. */
void api_cluster_print(const struct api_request *request, const char *only, const char *id,
                       struct strlist *ret);
