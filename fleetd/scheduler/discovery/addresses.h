/* SPDX-License-Identifier: Apache-2.0 */
/* Gives each announced service an address of the cluster's service_network, and takes it back when no unit
 * announces the service any more. The address follows from the name, as far as it is free, so a service that
 * comes back mostly gets its old one. */
#pragma once

#include "fleetd/scheduler/state.h"

/* Proposes a command if an address must be given or taken back. */
void scheduler_assign_addresses(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_addresses_deadline_ms(const struct scheduler *scheduler); /* When to call it again. */

/* The setting has changed, or this leader is new. */
void scheduler_check_addresses(struct scheduler *scheduler);
