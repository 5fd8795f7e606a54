/* SPDX-License-Identifier: Apache-2.0 */
/* Carries out EFFECT_MOVE_TASK: sends the task to its machine, and gives the scheduler the reply. */
#pragma once

#include "fleetd/scheduler/effects.h"

struct leader;

void leader_send_move_task(struct leader *leader, const struct effect *effect);
