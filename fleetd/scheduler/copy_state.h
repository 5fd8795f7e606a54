/* SPDX-License-Identifier: Apache-2.0 */
/* The state of a unit's copy on one machine. No other code of the leader interprets a report (reports.h).
 * Every 'report' may be NULL: the machine reports no copy, and all predicates are false.
 *
 *      systemd's state     phase        serves   is_up   may_run   is_down
 *      (no report)         UNREPORTED   -        -       -         -
 *      inactive            STOPPED      -        -       -         yes
 *      activating          STARTING     -        yes     yes       -
 *      active, reloading   SERVING      yes      yes     yes       -
 *      deactivating        STOPPING     -        -       yes       -
 *      failed              FAILED       -        -       -         yes
 *      (any other word)    UNKNOWN      -        -       yes       -       */
#pragma once

#include "fleetd/scheduler/reports.h"
#include "raftstore/registry/registry.h"

enum copy_phase {
    PHASE_UNREPORTED,
    PHASE_STOPPED,
    PHASE_STARTING,
    PHASE_SERVING,
    PHASE_STOPPING,
    PHASE_FAILED,
    PHASE_UNKNOWN,
};

enum copy_phase copy_phase(const struct scheduler_report *report);
bool copy_serves(const struct scheduler_report *report);
bool copy_is_up(const struct scheduler_report *report);
bool copy_may_run(const struct scheduler_report *report);
bool copy_is_down(const struct scheduler_report *report);

/* fleet has asked systemd to start the copy, and not to stop it since. */
bool copy_is_launched(const struct scheduler_report *report);
/* The copy serves, does not reload, and has not only remained after its exit (RemainAfterExit=). */
bool copy_is_steady(const struct scheduler_report *report);
bool copy_has_run(const struct scheduler_report *report);        /* A command with Type=oneshot runs. */
bool copy_awaits_restart(const struct scheduler_report *report); /* By Restart=. */
bool copy_has_failed(const struct scheduler_report *report);     /* It is launched and FAILED. */
/* The copy has failed, or is launched and waits for RestartSec=. That ends when the restart is queued. */
bool copy_is_failing(const struct scheduler_report *report);
/* Its host starts the service again after each failure, until it runs steadily. */
bool copy_is_relaunched(const struct scheduler_report *report);
bool copy_is_masked(const struct scheduler_report *report);
/* The unit's own program may have run; or its start has failed before that. Both are false while that is
 * unknown. */
bool copy_had_process(const struct scheduler_report *report, const struct registry_unit *unit);
bool copy_failed_before_process(const struct scheduler_report *report, const struct registry_unit *unit);

/* The container's start has timed out, but the container runs on, and may still pass its check. */
bool copy_is_late(const struct scheduler_report *report, const struct registry_unit *unit);

/* The machine probes the ports and the health of a copy in PHASE_SERVING. */
bool copy_awaits_probe(const struct scheduler_report *report);
const char *copy_serving_fault(const struct scheduler_report *report); /* NULL: none. Borrowed. */
bool copy_has_stopped_serving(const struct scheduler_report *report);
/* Those of 'ports' (units/port_set.h) that have not passed the probe of this active copy. */
uint32_t copy_unserved_ports(const struct scheduler_report *report, uint32_t ports);
/* The active copy has the unit's revision, and does not serve a port that has served before. */
bool copy_lacks_port(const struct scheduler_report *report, const struct registry_unit *unit);
/* The copy is active, and lacks none of its own ports. scheduler_is_ready_on() also asks its pod. */
bool copy_is_ready(const struct scheduler_report *report, const struct registry_unit *unit);
/* The surge copy for this generation has not served a port or a URL within TimeoutStartSec=. */
bool copy_has_late_surge(const struct scheduler_report *report, uint64_t generation);

/* The response for the URL with this index in the reported revision. */
struct url_response copy_url_response(const struct scheduler_report *report, size_t index);
/* The responses reflect the UrlOrder with this number, or a later one. */
bool copy_has_url_order(const struct scheduler_report *report, uint64_t number);
/* A surge copy of the reported revision has passed its URLs, and serves the clients. */
bool copy_has_proven_surge(const struct scheduler_report *report);

/* ---- generations ---- */

/* The last generation that the machine has carried out is at least, exactly, or less than this one. */
bool copy_has_reached(const struct scheduler_report *report, uint64_t generation);
bool copy_is_at(const struct scheduler_report *report, uint64_t generation);
bool copy_is_behind(const struct scheduler_report *report, uint64_t generation);
/* The copy was started, or found running, for this generation or a later one. The start may not have ended.
 */
bool copy_was_started_for(const struct scheduler_report *report, uint64_t generation);
/* The newest generation that the machine has started or carried out. A job's is carried out only when its run
 * has ended. */
uint64_t copy_begun_generation(const struct scheduler_report *report);
/* The generation waits only for the end of the present run. */
bool copy_defers(const struct scheduler_report *report, uint64_t generation);
/* The machine reports the unit's generation as done, but the copy is older than the last requested restart.
 */
bool copy_lacks_restart(const struct scheduler_report *report, const struct registry_unit *unit);
/* The machine has carried out the generation, and the unit's last restart. */
bool copy_is_current(const struct scheduler_report *report, const struct registry_unit *unit,
                     uint64_t generation);
/* The machine could not prepare or write the unit's revision. The copy is still of an earlier one, if any. */
bool copy_refused_revision(const struct scheduler_report *report, const struct registry_unit *unit);
/* The result of the last generation that the machine has carried out. */
enum job_result copy_result(const struct scheduler_report *report);

/* ---- outcomes ---- */

/* The state of a unit, compared with what is wanted. */
enum unit_outcome {
    OUTCOME_WAITING,  /* Not there yet: the status' 'reason' says what the unit waits for. */
    OUTCOME_ACTIVE,   /* Launched, and active. */
    OUTCOME_FINISHED, /* Launched, and done: a oneshot. */
    OUTCOME_LOADED,   /* Loaded on its machine, as wanted. */
    OUTCOME_INACTIVE, /* On no machine, as wanted. */
    OUTCOME_FAILED,   /* Its machine has tried, and the unit failed: 'reason' says how. */
    OUTCOME_UNPLACED, /* No machine fits: the status' 'machines' says why each does not. */
    OUTCOME_GONE,     /* The registry has no such unit, and no machine has anything of it. */
};

const char *unit_outcome_to_string(enum unit_outcome outcome); /* "waiting", "active", ... */

/* The outcome of the reported generation. copy_outcome_for() is OUTCOME_WAITING before 'generation'. */
enum unit_outcome copy_outcome(const struct scheduler_report *report, const struct registry_unit *unit);
enum unit_outcome copy_outcome_for(const struct scheduler_report *report, const struct registry_unit *unit,
                                   uint64_t generation);
/* The copy is inactive without a failure, although it was to run on (it has no Type=oneshot): its command has
 * ended, or systemd has skipped it. */
bool copy_has_ended(const struct scheduler_report *report, const struct registry_unit *unit);
/* The container has exited with 0, and counts as active by its RemainAfterExit=. */
bool copy_has_finished(const struct scheduler_report *report, const struct registry_unit *unit);

/* ---- from a stored report, which is not NULL, to the next one ---- */

/* The copy has another phase, or was started again. */
bool copy_changes_phase(const struct scheduler_report *before, const Fleet__UnitReport *now);
bool copy_has_crashed(const struct scheduler_report *before, const Fleet__UnitReport *now);
/* The crash is the end of a process that the generation 'assigned' stops. A program may exit with an error
 * when it is told to stop, as a JVM does with 143. */
bool copy_was_told_to_stop(const struct scheduler_report *before, const Fleet__UnitReport *now,
                           uint64_t assigned);
