/* SPDX-License-Identifier: Apache-2.0 */
/* A unit may have a job in its Requires= or Wants=. systemd would run that job again with each start of the
 * unit, or refuse the start where the job's file is missing. So while the job is not assigned to this host, a
 * placeholder has its name: a unit whose start is always skipped, which satisfies both options.
 *
 * systemd also keeps a removed service loaded while its timer is active, and would go on running it. So a
 * placeholder takes the name of a service that leaves the host before its timer does.
 *
 * The agent loads a placeholder like any other unit, and tells the leader that the job is gone. */
#pragma once

#include "fleetd/agent/state.h"

/* Whether the unit is a placeholder, or is becoming one. */
bool placeholder_is(const struct local_unit *unit);

/* Clears 'may_run' when systemd has loaded the placeholder, and the last run of the replaced service has
 * ended. Returns false while a placeholder waits for that. */
bool placeholder_review(struct local_unit *unit);

/* Adds the names that need a placeholder now. A job that still runs here is stopped and removed first. */
void placeholder_add_names(const struct agent *agent, struct strlist *names);

/* Whether the unit is a service that has just ended its stay here, and whose timer stays. */
bool placeholder_must_replace(const struct agent *agent, const struct local_unit *unit);

/* A job stays assigned until a leader has stored its success. If a unit here names it, a drop-in with a
 * condition covers that time, also without fleetd. Writes or removes this drop-in. */
void placeholder_update_job(const struct agent *agent, struct local_unit *job);

/* The assignment that loads the placeholder of this name. It borrows 'name'. */
Fleet__ShareUnit placeholder_assignment(const char *name);
