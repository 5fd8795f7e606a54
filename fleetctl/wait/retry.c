/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/retry.h"

#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <time.h>

#include "base/times.h"

int pause_ms(uint64_t ms)
{
    const struct timespec time = {.tv_sec = (time_t)(ms / 1000), .tv_nsec = (long)(ms % 1000) * 1000000};
    sigset_t blocked, awaited;

    /* Only a blocked signal may be waited for. With an empty set, sigtimedwait() just sleeps. */
    sigprocmask(SIG_BLOCK, NULL, &blocked);
    sigemptyset(&awaited);
    if (sigismember(&blocked, SIGINT) == 1)
        sigaddset(&awaited, SIGINT);
    return sigtimedwait(&awaited, NULL, &time) == SIGINT ? -EINTR : 0;
}

int retry_wait(struct retry *retry, int error)
{
    assert(error < 0);
    if (retry->waits++ == 0)
        retry->since_ms = now_ms();
    if (retry->waits_max != 0 && retry->waits > retry->waits_max)
        return error;
    return retry_elapsed_ms(retry) < retry->limit_ms ? pause_ms(retry->pause_ms) : error;
}

void retry_reset(struct retry *retry)
{
    retry->waits = 0;
}

uint64_t retry_elapsed_ms(const struct retry *retry)
{
    return retry->waits > 0 ? now_ms() - retry->since_ms : 0;
}
