/* SPDX-License-Identifier: Apache-2.0 */
/* Destroys the units whose time is over (fleetd/scheduler/jobs/expiry.h). */
#pragma once

#include "fleetd/leader/leader.h"

struct removals;

struct removals *removals_new(struct leader *leader); /* Once the store is open. */
void removals_free(struct removals *removals);        /* NULL-safe. */

void removals_begin(struct removals *removals); /* This host begins to lead. */
void removals_changed(struct removals *removals, const struct registry_changes *changes);
void removals_tick(struct removals *removals); /* Once a second, while this host leads. */
