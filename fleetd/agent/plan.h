/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the agent's next operation for each unit from the desired state and the facts on this host. Pure.
 * reconcile.c gathers the facts, carries out the operations, and plans again when facts have changed. So a
 * unit whose operation was interrupted continues from the facts.
 *
 * A batch is what arrived from the leader in one message. Its operations have the order of enum agent_op:
 * first all stops, then all files are written, then at most one reload, then all starts. A unit that is
 * stopping or waits for a retry delays no other unit. Reloads and starts of a batch wait only for units of
 * this or an older batch whose files are still being prepared. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum agent_desired {
    AGENT_DESIRED_UNKNOWN, /* The leader has not sent a desired state yet: change nothing. */
    AGENT_DESIRED_ABSENT,
    AGENT_DESIRED_LOADED,
    AGENT_DESIRED_LAUNCHED,
    AGENT_DESIRED_COUNT,
};

enum agent_file {
    AGENT_FILE_NONE,
    AGENT_FILE_OTHER, /* The file has an older content. */
    AGENT_FILE_SAME,
    AGENT_FILE_COUNT,
};

/* systemd's ActiveState; "reloading" counts as active. */
enum agent_active {
    AGENT_ACTIVE_INACTIVE,
    AGENT_ACTIVE_FAILED,
    AGENT_ACTIVE_ACTIVE,
    AGENT_ACTIVE_ACTIVATING,
    AGENT_ACTIVE_DEACTIVATING,
    AGENT_ACTIVE_COUNT,
};

enum agent_job {
    AGENT_JOB_NONE,
    AGENT_JOB_START, /* Start or restart. */
    AGENT_JOB_STOP,
    AGENT_JOB_COUNT,
};

/* Whether systemd has loaded an older content than the file's. */
enum agent_stale {
    AGENT_STALE_NO,
    AGENT_STALE_UNKNOWN,
    AGENT_STALE_YES,
    AGENT_STALE_COUNT,
};

/* systemd tries new contents one after the other (systemd/unload.h). For more of them at once, a reload is
 * faster. */
#define AGENT_TRIALS_MAX 8

/* Whether a stop would make systemd unload the unit. Then the next start loads the new content, and no reload
 * is needed (systemd/unload.h). */
enum agent_unload {
    AGENT_UNLOAD_UNKNOWN,
    AGENT_UNLOAD_NO,
    AGENT_UNLOAD_YES,
    AGENT_UNLOAD_COUNT,
};

/* What is due for a service that is down, although it has Restart= (relaunch/relaunch.h). */
enum agent_relaunch_step {
    AGENT_RELAUNCH_NOTHING,
    AGENT_RELAUNCH_SURVEY,
    AGENT_RELAUNCH_START,
};

struct agent_facts {
    enum agent_desired desired;
    /* With AGENT_DESIRED_ABSENT and _UNKNOWN: AGENT_FILE_NONE, or any other value if there is a file. */
    enum agent_file file;
    enum agent_active active;
    enum agent_job job; /* systemd's present job for the unit. */
    enum agent_stale stale;
    enum agent_unload unload;
    bool halfway;        /* The agent has stopped the unit to start it with its new content. */
    bool busy;           /* A call is under way, or the unit is in a retry pause. */
    bool known;          /* systemd's states for the unit are current. */
    bool check_in_pause; /* In a retry pause, but systemd's states must be read now. */
    bool linked;         /* systemd's search path has a link to the file. */
    bool restart;        /* A process of an older content may be running. */
    bool asked;          /* systemd has accepted a start for the desired generation. */
    bool done;           /* The desired generation was carried out. */
    bool start_suffices; /* A start replaces a restart: a target, slice or device. */
    bool unstoppable;    /* systemd cannot stop the unit: a device, for example. */
    bool dropin_other;   /* The drop-in beside the file is outdated. */
    bool no_lease;       /* The unit needs a lease that this host does not hold. */
    enum agent_relaunch_step relaunch;
    /* For a unit that is to be loaded: the run that was to be stopped has ended. A timer, a socket or
     * another unit has started the present run. Or no run was to be stopped. */
    bool run_ended;
    bool update_waits; /* The new content must not be written yet, for example during a run of a job. */
};

enum agent_op {
    AGENT_OP_NONE,
    AGENT_OP_STOP,
    AGENT_OP_REMOVE,
    AGENT_OP_CHECK, /* Read the unit's states from systemd. */
    AGENT_OP_WRITE,
    AGENT_OP_LINK,
    AGENT_OP_ASK,     /* Ask systemd whether the unit needs a reload. */
    AGENT_OP_EXAMINE, /* Find out whether a stop would do instead of a reload. */
    AGENT_OP_UNLOAD,  /* Stop the unit, so that systemd unloads it. */
    AGENT_OP_RELOAD,
    AGENT_OP_HOLD, /* The reload or start waits for files of other units. */
    AGENT_OP_START,
    AGENT_OP_RESTART,
    AGENT_OP_SURVEY, /* Ask systemd why the service is down, and whether it can start. */
    AGENT_OP_SETTLE, /* Everything is as desired: record the generation as done. */
    AGENT_OP_FORGET, /* Nothing of the unit is left on this host. */
    AGENT_OP_COUNT,
};

const char *agent_op_to_string(enum agent_op op);

/* Whether there is something to stop: the unit is active, activating or deactivating, or has a start job. */
bool agent_facts_up(const struct agent_facts *facts);

/* The next operation of one unit, without regard to others. */
enum agent_op agent_plan_unit(const struct agent_facts *facts);

struct agent_plan_item {
    const char *name;
    void *data; /* For the caller. */
    struct agent_facts facts;
    uint64_t batch;      /* Grows with every message from the leader. */
    const char *content; /* The hash of the unit's file. */
    enum agent_op op;    /* The result. */
};

/* Sets 'op' of all items, and sorts them by operation, sockets to be started first, then by name. 'preparing'
 * is the oldest batch among the units whose files a call is preparing right now, which are not among the
 * items; or UINT64_MAX. */
void agent_plan(struct agent_plan_item *items, size_t count, uint64_t preparing);
