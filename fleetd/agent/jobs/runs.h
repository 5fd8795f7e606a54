/* SPDX-License-Identifier: Apache-2.0 */
/* The runs that have ended on this host (docs/design/jobs.md, "Why a success is final"). Each one is reported
 * until the leader has noted it, also after its unit has left the host, fleetd was restarted or the host was
 * booted.
 *
 * The note of a success stays longer: as long as the share has this launch of the job, so that no share can
 * start it again. Until then it is reported, too: after a restore from a backup, the leader does not have
 * what it had noted. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <uv.h>

#include "base/name_map.h"
#include "base/str.h"
#include "fleetd/agent/jobs/run_note.h"
#include "fleetd/agent/report.h"

struct local_unit;
struct run_work;

/* The runs of one unit, which need not be on this host any more. */
struct unit_runs {
    /* Those that the leader is yet to note, and successes whose notes are still needed; the oldest first. */
    struct agent_run *items;
    size_t count, capacity;
    bool unreported;
};

struct agent_runs {
    char *directory;             /* Of the notes; NULL: there are none. */
    struct name_map units;       /* Of struct unit_runs. */
    struct name_map invocations; /* For each run, a pointer to the struct unit_runs that has it. */
    /* Successes since the last sync. A power cut could take away the notes of those that the leader has not
     * noted. */
    struct strlist unsynced;
    uv_timer_t sync;       /* Fires when the leader should have noted them. */
    struct name_map peaks; /* Of running jobs, by the unit (run_peak.h). */
    uv_timer_t sample;     /* Fires when the next one is due. */
    struct run_work *waiting;
    bool works; /* A thread is busy with the directory. */
};

void agent_runs_init(struct agent *agent, const char *directory); /* Reads the notes. */
void agent_runs_start(struct agent *agent);                       /* Opens the timers. */
/* Closes the timers. Returns how many parts of agent_close() end later by agent_part_closed(). */
int agent_runs_close(struct agent *agent);
void agent_runs_done(struct agent *agent);

/* A run has ended. 'is_on_disk': its note is there already. */
void agent_runs_add(struct agent *agent, const struct agent_run *run, bool is_on_disk);

/* Reads all notes again, because the job has ended while this fleetd began. False: this launch has no
 * success. */
bool agent_runs_find_success(const struct agent *agent, const struct local_unit *unit, struct agent_run *ret);

/* The job is about to be started. Whether it has succeeded already, after this fleetd had read the notes, and
 * while it was not connected to systemd: then the run is added. */
bool agent_runs_add_missed_success(struct agent *agent, const struct local_unit *unit);

/* The share has changed: sets whether the unit is a job that has succeeded already, and removes notes that
 * nobody needs any more. */
void agent_runs_update_unit(struct agent *agent, struct local_unit *unit);

/* Adds the unit's runs to its report. */
void agent_runs_fill_report(const struct agent *agent, struct unit_report *report);

/* Reports the runs of units that are not on this host any more; with 'all' also those that were reported. */
void agent_runs_report_left(const struct agent *agent, bool all, agent_report_handler *each, void *data);
