/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "tests/unit/support/steps.h"

uint64_t steps;

/* Called at the beginning of each basic block (-fsanitize-coverage=trace-pc). */
void __sanitizer_cov_trace_pc(void);
void __sanitizer_cov_trace_pc(void)
{
    steps++;
}
