/* SPDX-License-Identifier: Apache-2.0 */
/* Why a sticky unit waits for its home, or stays there, and the command that changes it. The caller owns all
 * texts. */
#pragma once

#include "fleetd/scheduler/state.h"

/* Whether the unit is bound to a home that is lost, removed or outdated; and that in words. */
bool scheduler_home_is_gone(const struct scheduler *scheduler, const struct registry_unit *unit);
char *scheduler_home_gone_text(const struct scheduler *scheduler, const struct registry_unit *unit);

/* The unit does not fit on its home. NULL: it is bound to none. */
char *scheduler_home_unfit_text(const struct scheduler *scheduler, const struct registry_unit *unit);

/* The unit does not leave its machine, which is being drained or shut down. NULL: it is bound to no home. */
char *scheduler_home_stays_text(const struct scheduler *scheduler, const struct registry_unit *unit);

/* The advice for a unit that has a home: "fleetctl explain db.service". It is never "move --empty", because
 * users paste the advice, and would lose their state. */
char *scheduler_home_advice(const struct scheduler *scheduler, const struct registry_unit *unit);
