/* SPDX-License-Identifier: Apache-2.0 */
/* The facts of the scheduler's present plan, for those who plan with changes (constraints/forecast.h). */
#pragma once

#include "fleetd/scheduler/scheduler.h"

/* Borrowed until anything changes. */
const struct plan_facts *scheduler_facts(const struct scheduler *scheduler);
