/* SPDX-License-Identifier: Apache-2.0 */
/* The leader names the copy that keeps running in a handover (handover.h), because only the machines' reports
 * say which copy works, and with which revision. */
#pragma once

#include "fleetd/scheduler/state.h"

/* The kept copy for a command that continues or begins a handover. 'leaves': the unit leaves its machine, so
 * the copy there is a candidate. NULL: the cluster's feature level is too low, or a candidate's machine has
 * not reported yet. The caller owns the message. */
Fleet__KeptCopy *scheduler_name_kept_copy(const struct scheduler *scheduler, const struct registry_unit *unit,
                                          bool leaves);

/* Whether the registry has to learn that the kept copy is not needed any more, or which revision it runs. */
bool scheduler_kept_copy_has_changed(const struct scheduler *scheduler, const struct registry_unit *unit);

/* Why the unit falls back to its kept copy. The caller owns the text. */
char *scheduler_fall_back_reason(const struct scheduler *scheduler, const struct registry_unit *unit);
