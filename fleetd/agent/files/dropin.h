/* SPDX-License-Identifier: Apache-2.0 */
/* The drop-in of a unit with OnDisconnect=stop or RunOnce=yes. It is DIRECTORY/UNIT.d/50-fleet.conf, a
 * runtime drop-in, and the agent's only file there.
 *
 * With OnDisconnect=stop (docs/design/leases.md) it binds the unit to the host's lease, limits the time that
 * a stop may take, makes sure that a stop leaves no process, and puts the fencing token into the unit's
 * environment.
 *
 * With RunOnce=yes (docs/design/jobs.md) it pulls in the job's recorder (jobs/recorder.h), whose unit file is
 * written and removed with the drop-in. The file of the shared recorder stays until the host reboots. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "fleetd/agent/files/unit_files.h"
#include "fleetd/agent/jobs/run_note.h"

#define AGENT_DROPIN_DIRECTORY "/run/systemd/system"

/* A run that began before the drop-in was written: it has run another content. */
struct earlier_run {
    char invocation[RUN_INVOCATION_SIZE]; /* "": there is none. */
    uint64_t generation;
    char hash[UNIT_HASH_SIZE];
};

struct agent_dropin {
    uint64_t token, stop_ms; /* Both 0: without OnDisconnect=stop. */
    /* The unit's file says KillMode=mixed, which leaves no process either. agent_dropin_read() does not
     * set it. */
    bool mixed;
    /* Set by agent_dropin_read(): an older fleetd has written it, and it must be written again. */
    bool old;
    uint64_t job;              /* Of a job: the generation for which it is started; 0: it is none. */
    char hash[UNIT_HASH_SIZE]; /* Of a job: its content; otherwise "". */
    struct earlier_run earlier;
    /* Of a job. agent_dropin_read() does not set these. */
    const char *notes;  /* The directory for its note; borrowed. */
    bool unlimited_log; /* See log_limit.h. */
};

static inline bool agent_dropin_exists(const struct agent_dropin *dropin)
{
    return dropin->stop_ms > 0 || dropin->job > 0;
}

/* Whether the drop-in has the success of a job noted. */
static inline bool agent_dropin_notes(const struct agent_dropin *dropin)
{
    return dropin->job > 0;
}

/* Reads the drop-in of 'unit'; all zero if there is none. */
struct agent_dropin agent_dropin_read(const char *directory, const char *unit);

/* Whether the file is there with the content for 'dropin'. 'id': as for agent_files_compare(). */
bool agent_dropin_is_intact(const char *directory, const char *unit, const struct agent_dropin *dropin,
                            struct agent_file_id *id);

/* The new file gets a later mtime than the old one: systemd compares mtimes to see whether it needs a
 * reload. */
int agent_dropin_write(const char *directory, const char *unit, const struct agent_dropin *dropin,
                       struct err *err);

/* A missing file is no error. */
int agent_dropin_remove(const char *directory, const char *unit, struct err *err);
