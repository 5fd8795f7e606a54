/* SPDX-License-Identifier: Apache-2.0 */
/* POST /output: what jobs write to their standard output and error, and how they end. The request is answered
 * as soon as there are new lines, a job moves, or one has ended. Then the answer has all that it wrote. */
#pragma once

#include "fleetd/api/request.h"
#include "fleetd/api/units/launch.h"

/* 'unit' ("": any) has changed. Reads the rest of the output if a job has ended. */
void api_output_check(struct api *api, const char *unit);

/* Whether no further run of the job follows by itself. */
bool api_output_has_ended(const struct api_request *request, const struct api_launch *launch,
                          const char *name);

/* An item of the response's "units". */
json_t *api_output_unit_json(const struct api_request *request, const struct api_launch *launch,
                             const char *name, bool ended);
