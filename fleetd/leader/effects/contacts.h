/* SPDX-License-Identifier: Apache-2.0 */
/* Carries out EFFECT_ASK_CONTACTS: sends the query to its machine, and gives the scheduler the reply. */
#pragma once

#include "fleetd/scheduler/effects.h"

struct leader;

void leader_ask_contacts(struct leader *leader, const struct effect *effect);
