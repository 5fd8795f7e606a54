/* SPDX-License-Identifier: Apache-2.0 */
/* Leaves a stored unit alone while its service is unchanged, whatever the converter would write now. */
#pragma once

#include "fleetctl/compose/state.h"

/* Gives each unit its record, or replaces it by the stored one. */
void compose_keep(struct compose *c);
