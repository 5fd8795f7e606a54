/* SPDX-License-Identifier: Apache-2.0 */
/* The state file: what the agent must know of its units after a restart of fleetd. It lies in a tmpfs on
 * purpose, because after a reboot nothing has been carried out. It also names its boot, because a soft
 * reboot stops all units, too, but clears no tmpfs.
 *
 * Losing the file costs no unit: a unit that runs with the desired content is adopted without it. Only a
 * process of an older content may keep running, if the file is lost between the writing of new content and
 * the restart.
 *
 * The file is a log with one line for each change; the last line of a unit counts, and an incomplete line
 * is skipped. When it has grown to several times its need, it is written again with one line for each
 * unit. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/str.h"
#include "fleetd/agent/relaunch/rules.h"
#include "units/file.h"

#define AGENT_RESULT_SIZE     32
#define AGENT_INVOCATION_SIZE 33 /* 32 hex digits and a NUL. */

/* What the probes have found since the last requested start (health/serving.h). */
struct agent_served {
    uint64_t ports;   /* A bit for each announced port that has ever led to the unit. */
    bool has_stopped; /* The last result was SERVING_STOPPED. */
};

/* What decides whether a service is started again (relaunch/relaunch.h). Times are of CLOCK_MONOTONIC. */
struct agent_relaunch {
    uint64_t up_us;      /* Its last start; 0: if it is down, it stays down. */
    uint64_t stopped_us; /* Of any unit: when the agent has last stopped it; 0: never. */
    uint32_t pause_ms;   /* The last pause; 0: there was none since the service has run steadily. */
    enum relaunch_cause cause : 8;
    bool was_stopped; /* A stop job has ended since 'up_us'. */
};

struct agent_record {
    char hash[UNIT_HASH_SIZE]; /* The content that systemd has loaded; "": none. */
    uint64_t generation;       /* The latest one carried out; 0: none. */
    /* The latest generation for which systemd has accepted a start, or the unit was running already; 0:
     * none. The first one is noted before the start is requested: then 'launched' is not set yet. */
    uint64_t asked;
    bool launched; /* The agent's last request was a start, not a stop. */
    bool skipped;  /* systemd has skipped that start: a condition was not met. */
    bool restart;  /* A process of an older content may be running. */
    bool halfway;  /* The agent has stopped the unit for that reason, and is to start it again. */
    bool kept;     /* The unit was up under a lease, until the lease ended. */
    /* Only with 'halfway': that start was requested, so any run but 'invocation' has the present files. */
    bool start_sent;
    /* The unit was still stopping when the lease or its keeper had ended. */
    bool stops_with_lease;
    /* systemd may have begun a run by itself with an earlier file, whose tokens are still in use then. */
    bool earlier_run;
    /* The host's own unit of this name was running before: start it when the cluster's unit is removed. */
    bool displaced;
    char result[AGENT_RESULT_SIZE]; /* Of 'generation'; "": none. */
    /* The generation for which a restart was requested, or is about to be. For a unit that stays loaded:
     * the same for a stop. */
    uint64_t restarting;
    /* The run of the unit that this ends (systemd's InvocationID); "": none. */
    char invocation[AGENT_INVOCATION_SIZE];
    uint32_t restarts;          /* systemd's NRestarts, as last signalled. */
    uint64_t restarted_wall_ms; /* When it last rose; 0: unknown. */
    struct agent_served served;
    struct agent_relaunch relaunch;
};

/* Whether the run with this InvocationID is from the restart for 'restarting', or later. */
static inline bool agent_record_has_restarted(const struct agent_record *record, const char *invocation)
{
    /* A run that the agent did not start may have the older content. */
    if (record->halfway && !record->start_sent)
        return false;
    return !streq(record->invocation, invocation);
}

/* The same for a launched unit whose record does not say yet that systemd has accepted that restart. */
static inline bool agent_record_misses_restart(const struct agent_record *record, const char *invocation)
{
    return record->launched && record->restarting > record->asked &&
           agent_record_has_restarted(record, invocation);
}

struct agent_records {
    char *path;
    char *boot_id; /* NULL: unknown. May be set after agent_records_open(). */
    int fd;        /* -1: not open for writing. */
    bool failed;   /* Writing has failed; it is tried again after many changes. */
    struct strbuf pending;
    size_t lines; /* In the file. */
};

/* Removes the file if another boot has written it. */
void agent_records_expire(const char *path, const char *boot_id);

/* Reads the file and calls 'each' for every line; 'record' is NULL if the unit was forgotten. Errors are
 * logged, not returned: the agent also works without the file. */
void agent_records_open(struct agent_records *records, const char *path,
                        void (*each)(const char *name, const struct agent_record *record, void *data),
                        void *data);

/* Adds a line for the unit, which agent_records_flush() writes. 'record' NULL: the unit is forgotten. */
void agent_records_note(struct agent_records *records, const char *name, const struct agent_record *record);
void agent_records_flush(struct agent_records *records);

/* Whether the file should be written again, with one line for each of 'count' units. Then call
 * agent_records_note() for all units between _begin() and _end(). */
bool agent_records_is_long(const struct agent_records *records, size_t count);
void agent_records_begin(struct agent_records *records);
void agent_records_end(struct agent_records *records);

void agent_records_done(struct agent_records *records);
