/* SPDX-License-Identifier: Apache-2.0 */
#pragma once

#include <uv.h>

/* Uses the processor, as a long turn of the loop does. */
static inline void compute_for(uint64_t ms)
{
    const uint64_t until_ns = uv_hrtime() + ms * 1000000;

    while (uv_hrtime() < until_ns)
        ;
}
