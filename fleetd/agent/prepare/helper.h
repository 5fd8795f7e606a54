/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers: temporary services that the agent runs for a unit, such as its ExecPrepare=. A helper has a unit
 * file in systemd's runtime directory, so that systemd parses its commands like those of any unit. That costs
 * no reload. The file is removed when the helper has stopped.
 *
 *      QUEUED --> STARTING --> UP          helper_stop() in any state --> STOPPING --> freed
 *                     '-------'--> EXPLAINING --> FAILED
 *
 * A helper outlives fleetd. The next fleetd finds it as a LEFTOVER, and adopts it if it starts the same file.
 * Helpers of the same name run one after the other. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/str.h"

#define HELPER_LINE_SEPARATOR " | " /* Between the lines of output in a failure. */

struct agent;

enum helper_state {
    HELPER_QUEUED,
    HELPER_STARTING,
    HELPER_UP, /* Its start has succeeded. For Type=oneshot: its commands have. */
    HELPER_EXPLAINING,
    HELPER_FAILED,
    HELPER_STOPPING,
    HELPER_STOPPED, /* Only after helper_end(). */
    HELPER_LEFTOVER,
};

struct helper {
    char *name, *text;
    struct strlist tokens; /* In use until it has stopped (tokens.h). */
    enum helper_state state;
    char *failure;                 /* With HELPER_FAILED: the reason, with its last lines of output. */
    void (*on_change)(void *data); /* It has become UP, FAILED or STOPPED. NULL: it has no owner. */
    void *data;
    uint64_t call;     /* The tag of its last call to systemd; 0: the call is still to be made. */
    uint32_t job_id;   /* 0: none. */
    uint64_t begin_us; /* When it got its file (CLOCK_MONOTONIC); 0: it has none. */
    uint64_t end_us;   /* When it failed. */
    struct helper *prev, *next;
};

struct agent_helpers {
    struct helper *all; /* The oldest first. */
    uint64_t call_count;
    bool changed;
    bool reads_journal; /* A thread does. */
};

/* Starts a service with this unit file. 'tokens' are copied. */
struct helper *helper_start(struct agent *agent, const char *name, const char *text,
                            const struct strlist *tokens, void (*on_change)(void *data), void *data);

/* Stops and frees the helper. 'on_change' is not called any more. */
void helper_stop(struct agent *agent, struct helper *helper);

/* Stops the helper, but the owner keeps it until helper_stop(). */
void helper_end(struct agent *agent, struct helper *helper);

/* Makes the calls that are due. Needs a connection to systemd. */
void helpers_step(struct agent *agent);

/* Events of systemd, for names that are no unit of the cluster. */
void helpers_job_removed(struct agent *agent, const char *name, uint32_t id, const char *result);
void helpers_note_state(struct agent *agent, const char *name, const char *active_state);
void helpers_connection_lost(struct agent *agent);

void helpers_find_leftovers(struct agent *agent);
struct helper *helper_find_leftover(const struct agent *agent, const char *name);
bool helpers_have_leftovers(const struct agent *agent);
void helpers_stop_leftovers(struct agent *agent);

/* Forgets all helpers. Returns the number of calls of agent_part_closed() that will follow. */
int helpers_close(struct agent *agent);
