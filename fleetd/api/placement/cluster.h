/* SPDX-License-Identifier: Apache-2.0 */
/* GET /cluster: requests that wait for a newer state of the cluster, and the further pages of long answers.
 */
#pragma once

#include <stdint.h>

#include "fleetd/api/request.h"

void api_cluster_tick(struct api *api, uint64_t now_ms); /* Frees the pages that have expired. */
uint64_t api_cluster_deadline_ms(const struct api *api); /* UINT64_MAX: none. */
void api_cluster_forget(struct api *api);                /* Frees the pages. */
