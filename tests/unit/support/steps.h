/* SPDX-License-Identifier: Apache-2.0 */
/* How much work the pure code does, counted instead of timed: the same on every machine and under any load. A
 * step is a basic block that was run of the placement, the scheduler or the registry; tests/unit/libsteps.a
 * has them with the compiler's calls for this, and stands before the ordinary libraries. Work inside the C
 * library is not counted. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>

/* Since the program began. */
extern uint64_t steps;

/* Whether tools/check has linked the program without libsteps.a. A test that counts steps then skips. */
static inline bool steps_are_left_out(void)
{
    return getenv("FLEET_TEST_WITHOUT_STEPS") != NULL;
}
