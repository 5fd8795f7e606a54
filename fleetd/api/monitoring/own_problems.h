/* SPDX-License-Identifier: Apache-2.0 */
/* The problems of one unit or application, for its status. Only the leader has them. */
#pragma once

#include "base/name_set.h"
#include "fleetd/api/request.h"

#define OWN_PROBLEMS_MAX  100u /* For an application. */
#define UNIT_PROBLEMS_MAX 10u

/* Sets the members "problems" and "problemsLeftOut": the problems of the application's units, the causes of
 * its outages, and the problems of the machines with these ids. */
void own_problems_of_application(const struct api_request *request, const char *id,
                                 const struct name_set *machines, json_t *json);

/* The same for a unit: its own and its template's problems, and the errors of its machine and its home. */
void own_problems_of_unit(const struct api_request *request, const struct registry_unit *unit, json_t *json);
