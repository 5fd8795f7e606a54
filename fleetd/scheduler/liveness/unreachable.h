/* SPDX-License-Identifier: Apache-2.0 */
/* The machines that cannot be reached and may run a unit. The answer to a command that stops, moves or
 * destroys the unit must name them. */
#pragma once

#include "fleetd/scheduler/state.h"

/* Whether the host is such a machine. The unit may have been destroyed. */
bool scheduler_may_run_unheard(const struct scheduler *scheduler, const struct host *host, const char *unit);
/* Adds them to 'list', by id. The unit may have been destroyed. */
void scheduler_add_unreachable(const struct scheduler *scheduler, const char *unit,
                               struct machine_reasons *list);
/* "node2 (1234abcd) is lost: web.service may run there until it is back". The caller owns the text. */
char *scheduler_unreachable_text(const struct scheduler *scheduler, const struct host *host,
                                 const char *unit);
/* The host's machine; NULL: it is not registered, or was removed. */
const struct registry_machine *scheduler_member(const struct scheduler *scheduler, const struct host *host);
/* Whether the machine was a member before the restore of the cluster, has not joined again, and is not lost.
 * Its host may be off for good, or may still run all its earlier units. */
bool scheduler_is_unjoined(const struct scheduler *scheduler, const struct host *host);
/* Whether somebody has stopped the machine's fleetd, and the machine itself still answers. */
bool scheduler_daemon_was_stopped(const struct scheduler *scheduler, const struct host *host);
/* Why the machine cannot be reached, as the end of a sentence that begins with its name. Static. */
const char *scheduler_silence_text(const struct scheduler *scheduler, const struct host *host);
/* Whether any machine is silent only for the moment: soon it answers, or counts as missing or hung. */
bool scheduler_awaits_machines(const struct scheduler *scheduler);
