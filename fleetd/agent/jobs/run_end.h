/* SPDX-License-Identifier: Apache-2.0 */
/* How a run has ended, from what systemd says of it. Pure. */
#pragma once

#include "fleetd/agent/jobs/run_note.h"

/* Properties of org.freedesktop.systemd1(5). */
struct run_end {
    char result[32]; /* Result: "exit-code", "timeout", ... */
    int32_t code;    /* ExecMainCode: one of CLD_*; 0: no process of ExecStart= has ended. */
    int32_t status;  /* ExecMainStatus: the exit status or the signal. */
    /* The unit has EnvironmentFile=. For systemd, a missing one is a lack of resources. */
    bool reads_environment;
    bool commands_succeeded; /* It is a job, and all of ExecStart= and ExecStartPost= have succeeded. */
    char invocation[RUN_INVOCATION_SIZE]; /* InvocationID; "": unknown. */
    char text[RUN_REASON_SIZE];           /* StatusText: the last STATUS= of sd_notify(3). */
    uint64_t cpu_usec, memory_peak;       /* 0: unknown. */
};

/* Whether a run with this Result has succeeded, provided that ExecStart= and ExecStartPost= have. After a
 * timeout, for example, their exit status 0 does not count. */
bool run_end_allows_success(const char *result);

/* Completes a run whose unit was "failed". 'cause' is a better reason for a failure than systemd's, or NULL.
 * If the unit has begun another run since, 'end' describes that one, and is not used. */
void run_end_explain(const struct run_end *end, const char *cause, struct agent_run *run);
