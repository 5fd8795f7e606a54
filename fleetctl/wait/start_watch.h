/* SPDX-License-Identifier: Apache-2.0 */
/* Waits until units have started, and then watches them as a rollout does: each service must stay active,
 * without a restart, for its UpdateWatchSec=. */
#pragma once

#include <jansson.h>

#include "base/str.h"
#include "fleetctl/ctl.h"

/* 'generations' is as in wait_for_units(). Prints what fails. Returns an enum ctl_exit. */
int start_watch(struct ctl *ctl, const struct strlist *names, const json_t *generations);
