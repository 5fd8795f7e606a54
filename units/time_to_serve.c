/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/time_to_serve.h"

/* A proxy responds with 502, 503 or 504 while the program starts (RFC 9110, section 15.6). */
static bool means_not_yet(unsigned status)
{
    return status < 500 || (status >= 502 && status <= 504);
}

uint64_t time_to_serve_with_status(struct time_to_serve time, unsigned status)
{
    if (time.is_unlimited && !means_not_yet(status))
        return TIME_TO_SERVE_DEFAULT_MS;
    return time.ms;
}
