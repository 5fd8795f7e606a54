/* SPDX-License-Identifier: Apache-2.0 */
/* Handovers that fail: a unit that cannot run on its new machine avoids that one, and so goes to another
 * machine or back to the one that still runs it. */
#pragma once

#include "fleetd/scheduler/state.h"

void scheduler_review_takeovers(struct scheduler *scheduler, struct effects *out);
