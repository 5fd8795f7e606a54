/* SPDX-License-Identifier: Apache-2.0 */
/* The stored units that a Compose file no longer has. */
#pragma once

#include "fleetctl/changes/apply_request.h"
#include "fleetctl/compose/state.h"

/* Adds them to the request, to be destroyed: the units of removed services, the other form of a service whose
 * replicas have changed, and the timer of a service without OnCalendar. */
void compose_add_removals(struct compose *c, struct apply_request *request);

/* Why the request destroys this unit: "its service is gone". Borrowed. */
const char *compose_why_removed(struct apply_source *source, const char *unit);
