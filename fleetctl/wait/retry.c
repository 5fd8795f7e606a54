/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/retry.h"

#include <assert.h>

#include "base/times.h"
#include "fleetctl/wait/pause.h"

int retry_wait(struct retry *retry, int error)
{
    assert(error < 0);
    if (!retry->waiting) {
        retry->waiting = true;
        retry->since_ms = now_ms();
    }
    return retry_elapsed_ms(retry) < retry->limit_ms ? pause_ms(retry->pause_ms) : error;
}

void retry_reset(struct retry *retry)
{
    retry->waiting = false;
}

uint64_t retry_elapsed_ms(const struct retry *retry)
{
    return retry->waiting ? now_ms() - retry->since_ms : 0;
}
