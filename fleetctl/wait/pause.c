/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/pause.h"

#include <errno.h>
#include <signal.h>
#include <time.h>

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
