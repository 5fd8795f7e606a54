/* SPDX-License-Identifier: Apache-2.0 */
/* The problem "image-disputed": machines have named different digests for the tag of a unit's revision. */
#pragma once

#include "fleetd/scheduler/problems/findings.h"

struct registry_unit;
struct scheduler;

/* Adds a finding if a machine of the unit may run another image than other machines. Returns whether it does.
 * 'out' may be NULL. */
bool scheduler_find_dispute(const struct scheduler *scheduler, const struct registry_unit *unit,
                            struct findings *out);
