/* SPDX-License-Identifier: Apache-2.0 */
/* Settling a machine: which of the units placed there may stay, and which global units apply there. This does
 * not depend on other machines. Internal to constraints/. */
#pragma once

#include "constraints/planner_state.h"

/* Evicts the units whose new revision does not fit, and settles the machines where something has changed. */
void settle_changes(struct planner *p);

/* The unit has come to a machine: the units there that it replaces must leave, and their followers with them.
 */
void settle_displace(struct planner *p, uint32_t unit);
/* Evicts the unit, and what cannot stay without it. Takes ownership of 'cause'. */
void settle_evict(struct planner *p, uint32_t unit, char *cause);
/* The active global unit ceases to apply to the machine, until that is settled again. */
void settle_withdraw_global(struct planner *p, uint32_t unit, uint32_t machine);

/* Notes that this run places or evicts the unit. */
void settle_note_move(struct planner *p, uint32_t unit);
