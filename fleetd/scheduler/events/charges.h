/* SPDX-License-Identifier: Apache-2.0 */
/* Charges a machine for the events that the registry makes of its word: failed runs, registrations, and stops
 * of its fleetd (docs/design/problems.md). Beyond the machine's budget (notes.h), the command keeps its
 * effect, and its events are only counted. */
#pragma once

#include "protocol/fleet.pb-c.h"

struct scheduler;

/* To be called before the command is proposed. Allocates its list 'muted', and the texts in it. */
void scheduler_charge_events(struct scheduler *scheduler, Fleet__Command *command);
