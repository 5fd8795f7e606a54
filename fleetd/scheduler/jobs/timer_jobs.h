/* SPDX-License-Identifier: Apache-2.0 */
/* Jobs (RunOnce=yes) that timers start. Such a job is loaded, and systemd's timer runs it. The leader itself
 *  - loads it again after a user has started it: a job that has finished leaves its machine, and its timer
 * could not start it any more;
 *  - starts it once more, as a user would, if its machine went down during the run and is back, and the
 *    timer has Persistent=yes. If the machine stays away, the timer repeats the run elsewhere (timers.h).
 *
 * It also destroys an instance that the registry has added for a timer, once the timer is gone. */
#pragma once

#include "fleetd/scheduler/state.h"

extern const struct unit_batch timer_jobs_batch;

/* Whether a user has started the job, and it has finished. The leader loads it if it has a timer. */
bool scheduler_loads_for_timer(const struct registry_unit *job);

/* Whether a user has run a timer's oneshot by hand, and it would run again because its machine has rebooted,
 * or is another one. The leader leaves it to its timer first. 'host' counts only for a global unit. */
bool scheduler_would_repeat_start(const struct scheduler *scheduler, const struct host *host,
                                  const struct registry_unit *unit);
