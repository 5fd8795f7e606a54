/* SPDX-License-Identifier: Apache-2.0 */
/* Searches the journal for the reason why systemd has refused a unit or its start. D-Bus only tells that it
 * was refused; the reason ("Where= setting doesn't match unit name") goes to the journal. The unit's report
 * waits for the answer, for a third of a second at most.
 *
 * A thread reads the journal, because its files may be slow. One thread at a time is enough: the threads of
 * the loop also serve other parts of fleetd. */
#pragma once

#include "fleetd/agent/state.h"

/* Adds to the unit's error what the journal has about the unit since 'since_us' (CLOCK_MONOTONIC). */
void failure_reason_ask(struct agent *agent, struct local_unit *unit, uint64_t since_us);

/* Makes 'cause' the cause of the unit's last exit, if the journal has an OOM kill in this run since
 * 'since_us'. Ends unit->exit.is_pending. */
void failure_reason_ask_oom(struct agent *agent, struct local_unit *unit, uint64_t since_us,
                            const char *cause);

/* Drops the questions that no thread works on yet. */
void failure_reason_drop(struct agent *agent);
