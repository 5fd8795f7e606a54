/* SPDX-License-Identifier: Apache-2.0 */
/* The changes of one POST /units, from the body to the command. Internal to batch.c, which sends them, and to
 * the files batch_*.c, which read and check them. POST /plan reads and checks its units in the same way. */
#pragma once

#include <jansson.h>
#include <uthash.h>

#include "fleetd/api/credentials/survey.h"
#include "fleetd/api/request.h"
#include "fleetd/api/units/apply.h"
#include "fleetd/api/units/rules.h"
#include "fleetd/scheduler/checks/checks.h"
#include "units/requirements.h"

/* The replicas that a request may diagnose in one turn of the loop. */
#define BATCH_DIAGNOSES_MAX 3000u

struct item {
    const char *name, *state, *if_hash; /* Borrowed from the body. */
    const json_t *options;
    bool destroy, if_absent, restart, again, stop, apply;
    bool may_hand_over;       /* With 'destroy': it may run on until its successor is healthy. */
    bool hands_over;          /* It does, so the command leaves it alone. */
    uint64_t if_launched_by;  /* Refused if it was started after this version; 0: no condition. */
    enum apply_action action; /* Of an item with 'apply'. */
    uint64_t directory;       /* The file is in this one of 'directories'; UINT64_MAX: in none. */
    uint64_t set;             /* Of the units of that directory; 0: no change. */
    char *stored_directory;   /* To store with 'set'; NULL: none. */
    bool is_taken;            /* It belongs to another application, so a user should confirm the request. */
    bool is_prefixed;         /* It comes by "apply --as". */
    bool is_from_copy;        /* Its directory is that of its application at a new path. */
    uint64_t replicas;        /* Of a template, from now on; UINT64_MAX: not given. */
    unsigned replicas_before; /* With 'apply': how many it had; 0: none. */
    const struct registry_unit *before; /* Borrowed; valid until the change is proposed. */
    bool created;
    bool keep_run;           /* The desired state "loaded" stops no run. */
    char *failure;           /* Why an unchanged unit does not run, or a restart does nothing; or NULL. */
    char *waiting;           /* With 'apply': what an unchanged unit waits for; NULL: nothing. */
    bool waits_for_needs;    /* With 'apply': an unchanged unit has not started yet because of its Needs=. */
    bool is_undiagnosed;     /* The three fields above are set in a later turn. */
    bool retries_rollout;    /* With 'apply': the paused rollout of an unchanged unit continues. */
    struct strlist retried;  /* With 'apply': the instances of an unchanged unit that get another attempt. */
    bool stays_paused;       /* With 'apply': the rollout of an unchanged unit waits for "resume". */
    char *restarted_by;      /* With 'apply': systemd restarts it with this unit; NULL: with none. */
    char *scaling;           /* With 'replicas': the numbers, for the history; NULL: none. */
    struct strlist warnings; /* About its application. */
    struct strlist expected_data;
    Fleet__DesiredState desired;
    struct api_text text;              /* With a NULL text the content stays. */
    struct requirements *requirements; /* Of 'text'. */
    UT_hash_handle hh;
};

struct batch;

/* Fills the batch from a request, with batch_read_json(). It is called again whenever the request has waited.
 * Returns 1 if it has responded itself. */
typedef int batch_reader(struct batch *batch, struct api_request *request, const Fleet__ApiRequest *message,
                         struct err *err);

struct batch {
    batch_reader *read;
    char *user;      /* As in the history; NULL: unknown. */
    bool is_release; /* The files are the stored ones, with the releases of POST /releases. */
    const struct registry *registry;
    const struct scheduler *scheduler; /* It may no longer lead once the change is proposed. */
    uint64_t wall_ms;
    json_t *body;
    json_t *response; /* While it waits for replicas or diagnoses. */
    struct item *items;
    size_t count;
    struct item *by_name;
    const json_t *directories;  /* Their names. Borrowed from the body. */
    const json_t *origins;      /* Their computers and paths; may be NULL. Borrowed from the body. */
    const json_t *repositories; /* Their marks; may be NULL. Borrowed from the body. */
    bool dry_run, skips_preview, at_once, prune, force;
    bool expects_machines;       /* A script's "apply --no-block" */
    bool allows_sharing;         /* "apply --force" */
    bool is_divisible;           /* The client can send the items in several requests. */
    size_t diagnoses_left;       /* How many more replicas batch_diagnose() visits in this turn. */
    uint64_t resume_ms;          /* When the next such turn is due. */
    struct strlist down;         /* Replicas that must be active before others are removed. */
    struct strlist pruned;       /* Units that are destroyed because their directory has them no more. */
    struct unit_changes changes; /* One for each item, and then the pruned units. */
    const char *message;         /* For the history. Borrowed from the body. */
    Fleet__ReleaseNote note;     /* For the record of releases. It borrows from the body. */
    bool has_source;             /* The client has stated its command, so that is a release. */
    Fleet__ApiRequest *awaiting; /* A copy of the request while it waits for devices; otherwise NULL. */
    struct survey *survey;       /* Of the hosts' credentials; NULL: the machines were not asked. */
    bool may_survey; /* The cluster supplies credentials, so the hosts are asked for unknown ones. */
    struct strlist unsurveyed; /* Without a survey: the credentials that it must ask for. */
    uint64_t if_version; /* Refused if the history of a unit has gone on since; UINT64_MAX: not given. */
};

void batch_free(void *batch);

/* Reads, checks and proposes the changes of a request, and responds. It is the request's begin(). */
int batch_decide(struct api_request *request, const Fleet__ApiRequest *message, batch_reader *read,
                 struct err *err);

/* These three fail with a negative errno and a text. */
int batch_read(struct batch *batch, const Fleet__ApiRequest *message, struct err *err);
int batch_read_json(struct batch *batch, json_t *body, struct err *err); /* Takes over 'body'. */
/* Checks each item, in the order of the request, against the registry as the whole request will leave it. */
int batch_check(struct batch *batch, struct err *err);

/* Finds out why an unchanged unit does not run, or sets 'is_undiagnosed'. 'unit' may be NULL. */
void batch_diagnose(struct batch *batch, struct item *item, const struct registry_unit *unit);

/* How many replicas the command itself changes for the item, without rollouts and later slices. */
size_t batch_load_of(const struct batch *batch, const struct item *item);
/* Returns 1 if the client is to send the request in parts. Fails as api_check_load() does. */
int batch_check_load(const struct batch *batch, struct err *err);

/* Says which set the units of each directory belong to, and with 'prune' which units are destroyed. */
int batch_assign_directories(struct batch *batch, struct err *err);

/* For a new unit: a unit of its application with the same Image= and ReleasedBy=, and with the latest
 * release; NULL: there is none. */
const struct registry_unit *batch_find_released(const struct batch *batch, const struct item *item);

/* With "apply": loads the services of timers again. */
void batch_load_timers(struct batch *batch);
/* Whether the item is a new revision of an activated unit that needs a job. */
bool batch_defers(const struct batch *batch, const struct item *item);

/* Sets 'retries_rollout', 'retried' and 'stays_paused' of the items that "apply" leaves unchanged, and
 * 'retried' of scaled ones. */
void batch_find_retries(struct batch *batch);
bool batch_retries(const struct item *item);

/* The member "units" of the response to a dry run. The caller owns it. */
json_t *batch_describe_dry_run(struct batch *batch);

/* Completes 'units', the response to a dry run, which has an object for each item. */
void batch_preview(struct batch *batch, json_t *units);

/* The item's stored unit, or else the one that is to hand over to it; NULL: there is none. */
const struct registry_unit *batch_stored_form(const struct batch *batch, const struct item *item);
/* Sets the items' 'hands_over', or warns why a service is interrupted. */
void batch_find_successors(struct batch *batch);

/* Sets the items' 'restarted_by'. */
void batch_find_dependents(struct batch *batch);
/* Adds the instances that restart with those in 'restarted' to the counts of a dry run. */
void batch_count_dependents(const struct batch *batch, const struct strlist *restarted, json_t *units);

/* Refuses to remove running replicas while remaining ones are down, and lists those in 'down'. -EBUSY. */
int batch_check_scale(struct batch *batch, struct err *err);

/* The requirements that the unit will have after this request; NULL: it will not exist. */
const struct requirements *batch_requirements(const struct item *item);
/* How many replicas a template has after the request. */
size_t batch_replica_count(const struct item *item);
/* The same, but 0 unless the unit is a loaded or launched template then. */
size_t batch_replicas_wanted(const struct item *item);

/* Whether a rollout brings the change to the instances. New content of a job applies at once. */
bool batch_rolls(const struct batch *batch, const struct item *item);
/* Whether the item is a restart that follows the unit's Update* options. */
bool batch_restarts_in_steps(const struct batch *batch, const struct item *item);
