/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/interrupt.h"

#include <sys/signalfd.h>

#include "base/cleanup.h"
#include "fleetctl/wait/retry.h"

static sigset_t only_interrupt(void)
{
    sigset_t set;

    sigemptyset(&set);
    sigaddset(&set, SIGINT);
    return set;
}

void interrupt_begin(struct interrupt *interrupt, struct ctl_api *api)
{
    const sigset_t set = only_interrupt();

    sigprocmask(SIG_BLOCK, &set, &interrupt->old);
    interrupt->fd = signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
    ctl_api_set_interrupt(api, interrupt->fd);
}

void interrupt_end(struct interrupt *interrupt, struct ctl_api *api)
{
    ctl_api_set_interrupt(api, -1);
    closep(&interrupt->fd);
    pause_ms(0); /* Receives a signal that has come, which would end the process below. */
    sigprocmask(SIG_SETMASK, &interrupt->old, NULL);
}
