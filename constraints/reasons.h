/* SPDX-License-Identifier: Apache-2.0 */
/* Why a unit is on its machine, fits on none, or does not fit on a machine: in words. Internal to
 * constraints/.
 */
#pragma once

#include "constraints/planner_state.h"

/* Whether the unit's MachineOf leads into a circle, directly or through other units. */
bool reasons_near_circle(struct planner *p, uint32_t id);

/* Why a unit fits on no machine: "0 of 3 machines fit (2 MachineMetadata, 1 Conflicts)". */
char *reasons_pending(struct planner *p, uint32_t id);

/* Why a unit does not fit on the machine. NULL: it fits. */
char *reasons_against(struct planner *p, uint32_t id, uint32_t machine);
/* The same, but regardless of the unit's home and its MachineOf=. */
char *reasons_against_move(struct planner *p, uint32_t id, uint32_t machine);

/* Why a unit got its machine. The caller owns these texts. */
char *reasons_placed(const struct planner *p, uint32_t id);
