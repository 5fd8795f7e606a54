/* SPDX-License-Identifier: Apache-2.0 */
/* The services of an application, for its status. A service is the units that share a name: a template with
 * its replicas, or a service with its timer, socket or path unit. */
#pragma once

#include "fleetd/api/overview/survey.h"
#include "fleetd/api/request.h"

#define SERVICES_LISTED_MAX 200u
#define SERVICE_HOSTS_MAX   10u

/* Sets "services" and "servicesLeftOut" of an ApplicationStatus (docs/api), which has its name and problems.
 */
void application_set_services(const struct api_request *request, const struct unit_survey *survey,
                              json_t *status);
