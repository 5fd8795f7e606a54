/* SPDX-License-Identifier: Apache-2.0 */
/* How much CPU was used between two measurements, in percent of one CPU. Pure. */
#pragma once

#include "fleetd/worker/usage/measure.h"

/* Of one of the units of 'now'. */
unsigned cpu_rate_unit(const struct measurement *before, const struct measurement *now,
                       const struct unit_use *unit);

/* Of everything else. */
unsigned cpu_rate_others(const struct measurement *before, const struct measurement *now);
