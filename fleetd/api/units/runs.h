/* SPDX-License-Identifier: Apache-2.0 */
/* The runs of jobs in answers (docs/design/jobs.md). */
#pragma once

#include <stdbool.h>

#include "fleetd/api/request.h"
#include "raftstore/registry/registry.h"

/* An item of GET /runs, for a run that has begun. */
json_t *api_run_json(const struct registry_unit *unit, const struct registry_run *run);

/* The unit's last run that has ended, of a global unit on this machine; NULL: none is known. Borrowed until
 * the next change. */
const struct registry_run *api_last_run(const struct api_request *request, const struct registry_unit *unit,
                                        const char *machine_id);

/* Whether a run of the unit goes on on the machine. Its texts are borrowed until the next change. */
bool api_run_goes_on(const struct api_request *request, const struct registry_unit *unit,
                     const char *machine_id, struct registry_run *ret);
