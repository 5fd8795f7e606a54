/* SPDX-License-Identifier: Apache-2.0 */
/* The status of one unit: what became of it, and why. Asking for a status changes nothing. */
#pragma once

#include "base/cleanup.h"
#include "fleetd/scheduler/copy_state.h"
#include "fleetd/scheduler/machine_reasons.h"

struct scheduler_status {
    enum unit_outcome outcome;
    char machine_id[MACHINE_ID_SIZE]; /* Where the unit is; "": nowhere, or everywhere (global units). */
    char *active_state, *sub_state;   /* "" if nothing is reported. */
    bool serves, awaits_restart;      /* Of the reported copy (copy_state.h). */
    char *reason;                     /* Never NULL. */
    bool names_machine;   /* The reason of a failure says on which machine it happened. Most do not. */
    bool includes_error;  /* The reason includes the error that 'machine_id' reports. */
    const char *result;   /* Of a finished job: "succeeded", "failed" or "expired"; "": it is none. Static. */
    unsigned exit_status; /* Of that job's last run. */
    /* The unit waits for something that does not come by itself. That is a problem at once, and not only
     * after some minutes. */
    bool blocked;
    char *advice; /* The command that helps if the unit has a problem; NULL: the usual one. */
    /* The other scheduler (Scheduler=) that must place or move the unit; NULL: none. Borrowed until the unit
     * changes. */
    const char *awaited;
    size_t done_count, wanted_count; /* Global units: n of m machines. Others: 0 or 1 of 1. */
    /* Unplaced units: every machine, and why the unit does not fit there. Global units: where they failed. */
    struct machine_reasons machines;
    size_t machines_left_out; /* Of an unplaced unit, by scheduler_status_with(). */
                              /* Where systemd did not start the unit, with the condition that was not met. */
    struct machine_reasons skipped;
    /* Machines that cannot be reached and may run the unit, with a sentence for people. */
    struct machine_reasons unheard;
    /* Global units that have settled: the machines to which they do not apply, and why. */
    struct machine_reasons unfit;
};

/* What became of a global unit on one machine, and the reason if it waits or has failed. *ret_retries: the
 * unit waits, and the reason is the error that the machine reports. That pointer may be NULL. */
struct host;
struct registry_unit;
enum unit_outcome scheduler_outcome_on(const struct scheduler *scheduler, const struct registry_unit *unit,
                                       const struct host *host, char **ret_why, bool *ret_retries);

/* True if the unit is global, and its outcome is OUTCOME_WAITING because of this machine or a later one; then
 * 'machine_id' is set to that. Begins with "". So all calls together look at each machine about once. */
bool scheduler_global_waits(const struct scheduler *scheduler, const struct registry_unit *unit,
                            char machine_id[MACHINE_ID_SIZE]);

/* Why the unit has failed on the machine that reports it so, without naming that machine. The caller owns the
 * text. */
char *scheduler_failure_text(const struct scheduler *scheduler, const char *machine_id,
                             const struct registry_unit *unit, const struct scheduler_report *report);

struct scheduler_status *scheduler_status_new(const struct scheduler *scheduler, const char *unit);
/* The same, but an unplaced unit lists at most 'machines_max' machines. With 0, the status is brief: it has
 * no machines that are 'unheard' or 'unfit', and a global unit that waits has no counts. That is much cheaper
 * in a large cluster. */
struct scheduler_status *scheduler_status_with(const struct scheduler *scheduler, const char *unit,
                                               size_t machines_max);
static inline struct scheduler_status *scheduler_status_brief(const struct scheduler *scheduler,
                                                              const char *unit)
{
    return scheduler_status_with(scheduler, unit, 0);
}
void scheduler_status_free(struct scheduler_status *status);
DEFINE_FREEP(struct scheduler_status, scheduler_status)

/* Why UpdateOrder=start-first would stop the placed unit before it starts with the requirements 'after';
 * NULL: it would not. The caller owns the text. */
char *scheduler_in_place_reason(const struct scheduler *scheduler, const struct registry_unit *unit,
                                const struct requirements *after);
