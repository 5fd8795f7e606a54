/* SPDX-License-Identifier: Apache-2.0 */
/* Timers that go on where they were, also on another host (docs/design/jobs.md, "Timers"). Before a timer
 * starts, its last run is written to systemd's stamp file, or the start waits until this host's clock is
 * there. After each run the agent reports it. timer_rules.h decides.
 *
 * A stamp file's content is the token of the placement since which systemd keeps it. So after a reboot, a run
 * that could not be reported is not repeated; and after a move to another host and back, the old stamp does
 * not count. */
#pragma once

#include "fleetd/agent/state.h"

/* The leader has sent the unit, which still has its older token. */
void agent_timer_want(struct agent *agent, struct local_unit *unit, const Fleet__ShareUnit *wanted);

/* The unit's file has a new content. */
void agent_timer_new_content(struct agent *agent, struct local_unit *unit);

/* Prepares the start of a unit. Returns false if it must not be started yet: then it waits, or is being
 * stopped. */
bool agent_timer_prepare(struct agent *agent, struct local_unit *unit);

/* systemd has reported the timer's last trigger (LastTriggerUSec). */
void agent_timer_triggered(struct agent *agent, struct local_unit *unit, uint64_t last_trigger_us);

/* The timer's state has changed: systemd is asked when it elapses next. */
void agent_timer_outdated(struct agent *agent, struct local_unit *unit);
void agent_timers_read(struct agent *agent);

/* This host's wall clock was set. 'data': the agent. */
void agent_timers_clock_set(void *data);

/* Whether the unit is a timer whose service has news for the leader. Once the timer is gone, the leader takes
 * that service away unless it knows of a run. */
bool agent_timer_has_unreported_service(const struct agent *agent, const struct local_unit *unit);

void agent_timer_fill_report(const struct unit_timer *timer, struct unit_report *report);
