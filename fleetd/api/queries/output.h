/* SPDX-License-Identifier: Apache-2.0 */
/* POST /output: what jobs write to their standard output and error, and how they end. The request is answered
 * as soon as there are new lines, a job moves, or one has ended. Then the answer has all that it wrote. */
#pragma once

#include "fleetd/api/request.h"

/* 'unit' ("": any) has changed. Reads the rest of the output if a job has ended. */
void api_output_check(struct api *api, const char *unit);
