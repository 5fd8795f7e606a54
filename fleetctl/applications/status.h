/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the ApplicationStatus (docs/api) of an item of ctl->applications. The caller owns the results. */
#pragma once

#include "fleetctl/ctl.h"

/* With its "survival", unless the site is down already, and its "lastError" (last_error.h). NULL: there is no
 * leader, or it is older than 3.3.0. */
json_t *application_status_read(struct ctl *ctl, const json_t *application);

/* For that case: what 'units', the answers of GET /status/UNIT, and GET /problems tell. */
json_t *application_status_from_units(struct ctl *ctl, const json_t *application, const json_t *units);

/* Adds an error for each machine in 'units' that has not responded, which the leader may not have noticed
 * yet. It has noticed a lost one, and lists that problem while it concerns the application. Otherwise the
 * machine is only added to "formerHosts". */
void application_status_add_silent(json_t *status, const json_t *units);
