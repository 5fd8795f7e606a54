/* SPDX-License-Identifier: Apache-2.0 */
/* GET /overview: problems, machines and units in one response, for displays that stay open
 * (docs/design/problems.md). It costs nothing while there is no reader. */
#pragma once

#include <stdint.h>

#include "fleetd/api/request.h"

#define OVERVIEW_PAUSE_MS   1000u /* From one survey to the next, at least. */
#define OVERVIEW_REFRESH_MS 5000u /* A survey is outdated after this time, even if nothing seems changed. */

void api_overview_note_change(struct api *api); /* A unit's status may have changed. */
void api_overview_tick(struct api *api, uint64_t now_ms);
uint64_t api_overview_deadline_ms(const struct api *api);
void api_overview_forget(struct api *api); /* Frees the survey, unless a request for it is open. */
