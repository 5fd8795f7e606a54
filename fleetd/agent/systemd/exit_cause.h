/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the cause of a service's failure that its exit status does not tell: the OOM killer, or files that
 * have vanished from this host. The cause is kept in the unit until its next exit. */
#pragma once

#include "fleetd/agent/state.h"

/* How a service has ended, in systemd's terms. */
struct service_exit {
    const char *result; /* Result=; NULL: unknown. */
    int code, status;   /* Of the main process, as in waitid(2); 0: it has not ended. */
    uint64_t exit_us;   /* When it has ended (CLOCK_MONOTONIC); 0: it has not. */
};

/* May be called several times for the same exit. */
void exit_cause_find(struct agent *agent, struct local_unit *unit, const struct service_exit *end);

/* The error for the unit's report: the cause, if it says more than the unit's own error. Never NULL. */
const char *exit_cause_error(const struct local_unit *unit);
