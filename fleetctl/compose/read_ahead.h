/* SPDX-License-Identifier: Apache-2.0 */
/* Tells the client what the conversion and the survey of a Compose file are going to ask, so that their round
 * trips do not grow with the services. It only saves time: it changes no fact of the edit, and a request that
 * is missing here is sent alone. */
#pragma once

#include "fleetctl/compose/state.h"

/* For project.read_ahead. */
void compose_read_ahead(struct project *p);
