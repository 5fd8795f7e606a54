/* SPDX-License-Identifier: Apache-2.0 */
/* Writes to the registry what members tell about themselves: their registration, and that their fleetd stops.
 *
 * Each machine has at most one such command under way. Newer messages wait here, and replace each other. So
 * the latest one gets through, and a machine that sends thousands of them takes one place in the queue of
 * proposals. */
#pragma once

#include "protocol/fleet.pb-c.h"

struct leader;
struct registration;

void registrations_update(struct leader *leader, const Fleet__RegisterMachine *machine);
/* The machine's fleetd stops; its units run on. */
void registrations_stopped(struct leader *leader, const char *machine_id);
/* Once a second: proposes again what the store has refused, and host names that have become free. */
void registrations_resume(struct leader *leader);
void registrations_done(struct leader *leader);
