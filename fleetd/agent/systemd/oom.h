/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes a service that the OOM killer has ended. With OOMPolicy=stop or kill, systemd's result is
 * "oom-kill". With OOMPolicy=continue, which is the default of containers, the result is that of any other
 * SIGKILL. Then only a message of systemd in the journal tells the two apart. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <systemd/sd-journal.h>

/* Whether systemd has logged an OOM kill in this run of the unit since 'since_us'. 'run' has the first bytes
 * of the InvocationID; 0: any run. Blocks until the journal has the exit of the main process, or until
 * 'deadline_us'. Times are CLOCK_MONOTONIC. Changes the journal's matches. */
bool oom_is_logged(sd_journal *journal, const char *unit, uint64_t run, uint64_t since_us,
                   uint64_t deadline_us);
