/* SPDX-License-Identifier: Apache-2.0 */
/* Tells a machine that it is no longer a unit's home. After a restore, the machine then knows that its data
 * is old, even if the backup lacks the new home (fleetd/worker/data_uses.h). */
#pragma once

#include "raftstore/registry/registry.h"

struct leader;

void left_homes_announce(struct leader *leader, const struct registry_changes *changes);
/* For the moves that the machine has missed. */
void left_homes_catch_up(struct leader *leader, const char *machine_id, const Fleet__SessionOpen *open);
