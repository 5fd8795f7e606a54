/* SPDX-License-Identifier: Apache-2.0 */
/* The insides of the laws, shared by their files only: what has happened in the run so far (sim-history.c),
 * the laws about processes (sim-laws-processes.c) and placement (sim-laws-placement.c), the others
 * (sim-laws.c, which lists them all), and the state at the end (sim-laws-end.c). */
#pragma once

#include <sys/types.h>

#include <uthash.h>

#include "tests/sim/sim.h"

/* What the laws know of a host. Versions are the registry's. */
struct host_facts {
    uint64_t lost_ms, lost_term; /* When, and by which leader, it was last declared lost. */
    uint64_t hung_term;          /* The leader that last found its fleetd silent. */
    uint64_t removed_version;    /* Its last removal. */
    uint64_t joined_version;     /* When it last became a member. */
    uint64_t drained_version;    /* The last version in which it was drained or shut down. */
    uint64_t shutdown_ms;        /* When a shutdown has last begun, or was given up. */
    bool doubled;                /* A copy was accepted, and the host ran on. */
};

struct laws {
    struct registry *truth; /* All committed commands. */
    struct host_facts hosts[SIM_HOSTS_MAX];
    uint64_t metadata_version; /* The last change of metadata. */
    uint64_t restored_version; /* The first one after a restore; 0: there was none. */
    bool has_failure_limit;    /* The cluster has had a default for FailureLimitBurst=. */
    bool may_rebalance;        /* A user has asked for moves that balance the load, or has allowed them. */
};

extern struct laws laws;

/* ---- sim-history.c ---- */

/* A unit in one version of the registry. */
struct version {
    uint64_t version, mark;
    bool exists, handover;
    bool stops; /* The text has OnDisconnect=stop. */
    uint64_t restart, launch;
    enum unit_state desired;
    const struct requirements *rules; /* NULL: it does not exist. */
    char target[MACHINE_ID_SIZE], hash[UNIT_HASH_SIZE];
};

struct history {
    char *unit;
    struct version *versions; /* Only those that have changed the unit. */
    size_t count, capacity;
    bool is_global, is_job;     /* By its latest revision. */
    bool has_needs;             /* Any of its revisions has had Needs=. */
    uint64_t misplaced_version; /* The last version in which the rules did not allow its machine. */
    uint64_t token;             /* The largest fencing token that any process of the unit had. */
    unsigned token_index;       /* The host of that process. */
    /* Of a job: the last launch that has succeeded, and the host where it has; the last one whose success is
     * in the registry, and since which version. */
    uint64_t done_launch, success_launch, success_version;
    unsigned done_index;
    /* Of a job: the hosts where processes of the present launch have begun. */
    unsigned begun[RUNS_MAX];
    size_t begun_count; /* More than RUNS_MAX: they are not listed any more. */
    uint64_t begun_launch;
    /* The launch that the registry has, and the number of the last run before it. */
    uint64_t launch;
    uint32_t launched_after;
    /* The version in which a rollout last updated the unit, or that of a global unit began; 0: none. */
    uint64_t rolled;
    UT_hash_handle hh;
};

/* A unit on a host. */
struct assigned {
    char *key;              /* "HOST/UNIT" */
    uint64_t at_ms;         /* When the host was last told to have the unit. */
    bool keeps_excuse;      /* That was after its loss, and only until the target connects (law 4). */
    uint64_t told_version;  /* The registry's version of the leader that told it. */
    uint64_t unfit_version; /* Of a global unit: the last version in which it did not apply to the host. */
    uint64_t failed_ms;     /* The last failure of the unit's process there; 0: none. */
    /* The last start of a process of the unit there, and the generation for which it was. */
    uint64_t began_ms, began_generation;
    char began_hash[UNIT_HASH_SIZE];
    UT_hash_handle hh;
};

void sim_history_begin(void);
void sim_history_end(void);
struct history *sim_first_history(void);
struct history *sim_history_of(const char *unit); /* Added if it is missing. */
/* The index of the unit's state at 'version'; -1: the unit did not exist. */
ssize_t sim_history_index(const struct history *history, uint64_t version);
struct assigned *sim_assigned(const struct sim_host *host, const char *unit); /* Added if it is missing. */
bool sim_is_global(const char *unit);
/* Whether the unit is to run on the host in that version. */
bool sim_version_wants(const struct version *version, const struct sim_host *host);
/* What the content requires of this unit. Valid until the end of the run. */
const struct requirements *sim_rules(const char *hash, const char *unit);
/* Whether two contents differ at most in [X-Fleet]. */
bool sim_same_content(const char *hash, const char *other);
bool sim_content_has_digest(const char *hash, const char *digest);

/* ---- sim-helpers.c ---- */

/* Whether ExecPrepare= fails on the host, or needs too long. */
bool sim_cannot_prepare(const struct requirements *rules, const struct sim_host *host);
/* Whether the unit's revision fails as a surge copy on the host, so that an older one runs on there. */
bool sim_surge_fails(const struct registry_unit *unit, const struct sim_host *host);

/* ---- sim-laws.c ---- */

/* The index of the host that has this machine id and is no copy. */
unsigned sim_original_index(const struct sim_host *host);

/* ---- sim-laws-end.c ---- */

/* Whether the placed unit, or one that is tied to it, cannot be prepared on its machine. */
bool sim_awaits_preparation(const struct registry_unit *unit);

/* ---- sim-laws-problems.c ---- */

/* NULL, or what is wrong with the problems of a cluster that has settled. */
const char *sim_law_problems(const struct sim_host *leader);

/* ---- sim-rollouts.c ---- */

/* Called before the step is applied. */
void sim_check_rollout(const Fleet__RolloutChange *change);
/* A unit whose rollout is running; NULL: there is none. */
const char *sim_running_rollout(void);

/* ---- sim-jobs.c ---- */

void sim_note_runs(const Fleet__RecordRuns *command); /* For the transcript. */
/* Called for each version of a job. */
void sim_note_job(struct history *history, const struct registry_unit *unit);
/* A job with a run that the registry does not have; NULL: there is none. */
const char *sim_unlisted_job(void);

/* ---- sim-laws-placement.c ---- */

bool sim_unit_stops(const struct registry_unit *unit); /* Its text has OnDisconnect=stop. */
bool sim_machine_matches(const struct requirements *rules,
                         const struct sim_host *host); /* Id and metadata. */
bool sim_conflict(const char *name, const struct requirements *rules, const char *other,
                  const struct requirements *other_rules);
/* Whether a unit on the machine replaces this one, or conflicts with it. 'machine_id' NULL: any unit that is
 * not inactive. */
bool sim_is_replaced(const struct registry_unit *unit, const char *machine_id);
bool sim_has_conflict(const struct registry_unit *unit, const char *machine_id);
bool sim_global_applies(const struct registry_unit *unit, const struct sim_host *host);
/* Checks a decision before it is applied, and what it has changed. */
void sim_check_schedule(const Fleet__Schedule *schedule, uint64_t term);
void sim_check_new_place(const Fleet__Placement *placement, const Fleet__Schedule *schedule);
/* Notes which hosts are drained, and which units are misplaced, in the present version. */
void sim_note_places(void);
