/* SPDX-License-Identifier: Apache-2.0 */
/* One unit on this host: its results, and the facts from which plan.c plans it. */
#pragma once

#include "fleetd/agent/state.h"

/* 'generation' was carried out, with this result: "done", "failed", "error" or the result of systemd's job.
 */
void agent_unit_set_result(struct agent *agent, struct local_unit *unit, uint64_t generation,
                           const char *result);

/* Whether systemd has skipped the unit's start because a condition was not met. The caller saves the record.
 */
void agent_unit_set_skipped(struct agent *agent, struct local_unit *unit, bool skipped);

/* After systemd did not find the unit: true the first time after the unit was linked. The unit then waits
 * some milliseconds, and systemd is asked again, once. */
bool agent_unit_just_linked(struct agent *agent, struct local_unit *unit);

/* If systemd could not load the unit, searches the journal for the reason: D-Bus does not give one. */
void agent_unit_explain_load_error(struct agent *agent, struct local_unit *unit);

/* systemd has loaded the file's content. */
void agent_unit_prepared(struct agent *agent, struct local_unit *unit);

/* A unit that is halfway is not wanted as running any more: do not start it. */
void agent_unit_leave_stopped(struct agent *agent, struct local_unit *unit);

bool agent_unit_has_load_error(const struct local_unit *unit);

/* Whether a process of an older content, or from before the last "fleetctl restart", may be running. */
bool agent_unit_needs_restart(const struct local_unit *unit);

/* Whether a restart is the unit's next operation: no newer content is to be written or loaded first. */
bool agent_unit_restarts_now(const struct local_unit *unit);

struct agent_facts agent_facts(const struct local_unit *unit);
bool agent_unit_is_up(const struct local_unit *unit); /* See agent_facts_up(). */

/* Whether the leader has sent a revision that is to replace the unit's file. */
bool agent_unit_has_new_revision(const struct local_unit *unit);

/* Whether no process would see a difference between the unit's file and its new revision. */
bool agent_unit_runs_alike(const struct local_unit *unit);

/* The unit's states are new. If it runs although its start had failed, systemd has started it again
 * (Restart=), or a user has: the error is outdated. If it has failed since its start, it gets an error. */
void agent_unit_check_recovery(struct agent *agent, struct local_unit *unit);
