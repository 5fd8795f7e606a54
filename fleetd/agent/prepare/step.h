/* SPDX-License-Identifier: Apache-2.0 */
/* A step of the prepare phase (docs/design/rollouts.md) makes one thing ready for one revision of one unit,
 * while the previous revision still runs. steps.c has the table, and phase.c runs the steps in its order.
 *
 * A step must be repeatable, and cheap if its work is done already. It runs again for each assignment of the
 * revision, after a failure, and after a restart of fleetd. */
#pragma once

#include "fleetd/agent/prepare/written_unit.h"
#include "fleetd/agent/state.h"
#include "units/quadlet/values.h"
#include "units/requirements.h"

#define PREPARE_STEPS_MAX 12

enum prepare_result {
    PREPARE_WAITING,
    PREPARE_DONE,
    PREPARE_FAILED,
};

/* The drop-ins with which systemd has loaded the unit (settings.h). */
struct dropin_query {
    uint64_t call; /* The tag of the call under way; 0: none. */
    bool is_answered;
    struct strlist paths;
};

/* Steps read the first group of fields. The rest belongs to phase.c. */
struct preparation {
    struct agent *agent;
    char *name;
    /* Replaced when the leader sends it again: steps keep no pointer into it. No step applies if the leader
     * has left out its text. */
    Fleet__ShareUnit *assignment;
    const struct unit_file *file;
    struct requirements *requirements; /* Read with the unit's name. */
    struct local_unit *unit; /* The unit whose assignment waits for it; NULL: it is only prepared ahead. */
    struct written_unit written;    /* The additions of the steps that are done. */
    struct agent_ports surge_ports; /* Chosen for a surge copy that has not started yet. */

    struct revision *stored; /* Owns 'file'. */
    uint64_t batch;          /* That brought the assignment. */
    bool is_carried_out; /* The assignment did not wait: the unit has this revision, or is only stopped. */

    bool is_ahead;       /* It is in the table of revisions that are prepared ahead. */
    uint64_t request;    /* The number of the leader's request for that; 0: the request has ended. */
    uint64_t expires_ms; /* When it is dropped without a request. */
    bool unreported;     /* The leader is yet to get its state. */

    enum prepare_result result; /* Of the present attempt. */
    size_t step;                /* The index of the next step. */
    void *states[PREPARE_STEPS_MAX];
    const char *step_name;
    struct strlist tokens;            /* "STEP:TOKEN" */
    struct strlist earlier_tokens;    /* Of earlier runs of the steps: their things are kept, too. */
    char *progress;                   /* NULL: it does not wait. */
    char *failure;                    /* Of the last attempt, until one succeeds; NULL: none. */
    char *text;                       /* The written unit, when all steps are done. */
    char digest[QUADLET_DIGEST_SIZE]; /* Of the image's tag, while the leader is to record it; or "". */
    Fleet__ImageDigest resolved;      /* The revision's hash and 'digest', for the reports. */
    struct dropin_query dropins;
    bool woken;
    bool unlimited;       /* The deadline does not count at present. */
    uint64_t deadline_ms; /* Of the attempt; after a failure, when the next one begins. */
    uint64_t wake_ms;     /* 0: none. */
    uint64_t retry_ms;

    /* The unit for which this one waits (ties.h); NULL: none. Valid until the ties are reviewed again. */
    const struct preparation *awaited;
    char *tie; /* The same for people. */
    bool tie_failed;

    struct preparation *prev, *next; /* All of the agent. */
    UT_hash_handle hh;
};

struct prepare_step {
    const char *name; /* One word. */
    /* May read only the name, the assignment, the file and the requirements. */
    bool (*applies)(const struct preparation *p);
    /* The following members may be NULL. */
    /* Begins or continues the work. '*state' belongs to the step, and is NULL at first. */
    enum prepare_result (*prepare)(struct preparation *p, void **state);
    /* Whether the unit has changed during the later steps, so that prepare() would now have another result.
     */
    bool (*is_outdated)(const struct preparation *p, const void *state);
    /* Cancels what is under way, and frees a state that is not NULL. Also called when fleetd ends. */
    void (*release)(struct preparation *p, void *state);
    /* Adds the step's part to the unit file, after prepare() is done. */
    void (*write)(const struct preparation *p, const void *state, struct written_unit *unit);
    /* Removes everything but 'used': the step's tokens that some revision on this host needs, sorted. */
    void (*collect)(struct agent *agent, const struct strlist *used);
};

/* Results for prepare(). The text is for people: "pulling IMAGE", "cannot write FILE: ...". */
enum prepare_result prepare_wait(struct preparation *p, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
enum prepare_result prepare_fail(struct preparation *p, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Waits for the time of prepare_wake_in(), or else for something that only a user can supply, which is
 * reported as an error. PrepareTimeoutSec= begins again afterwards. */
enum prepare_result prepare_wait_unlimited(struct preparation *p, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Has the waiting step called again from the loop: now, or after 'ms' at the latest. */
void prepare_wake(void *preparation);
void prepare_wake_in(struct preparation *p, uint64_t ms);

/* Within prepare(): the revision needs the thing that 'token', a single word, names. Call it before the thing
 * is created, and again in each later call: a repeated assignment begins without tokens. The token is
 * recorded in the written unit, so it outlives fleetd. */
void prepare_use(struct preparation *p, const char *token);

/* Reports this digest for the revision's image; "": none. */
void prepare_set_digest(struct preparation *p, const char *digest);

/* The unit file with the additions of the steps so far. The caller owns *ret. */
int prepare_render(const struct preparation *p, char **ret, struct err *err);

/* The reports of the preparation have changed. */
void prepare_mark_unreported(struct preparation *p);

/* Whether a failure counts as a failed run. Then only the leader decides on another attempt. */
bool prepare_is_attempt_of_job(const struct preparation *p);

/* Corrects the report of a unit whose assignment waits for its preparation. */
void prepare_fill_report(const struct local_unit *unit, Fleet__UnitReport *report);
