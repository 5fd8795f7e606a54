/* SPDX-License-Identifier: Apache-2.0 */
/* Ctrl-C ends a wait, and the command says what becomes of the change. */
#pragma once

#include <signal.h>

#include "fleetctl/client/api.h"

struct interrupt {
    int fd;
    sigset_t old;
};

/* Between these two, Ctrl-C ends no process: ctl_api_call() and pause_ms() return -EINTR. */
void interrupt_begin(struct interrupt *interrupt, struct ctl_api *api);
void interrupt_end(struct interrupt *interrupt, struct ctl_api *api);
