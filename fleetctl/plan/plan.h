/* SPDX-License-Identifier: Apache-2.0 */
/* "plan", and the dry run of "drain": both ask POST /plan. */
#pragma once

#include "fleetctl/ctl.h"

/* Prints what a drain of these machines would do. Returns the exit status that the drain would have. */
int plan_try_drain(struct ctl *ctl, json_t *ids, const json_t *movable);
