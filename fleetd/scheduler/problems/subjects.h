/* SPDX-License-Identifier: Apache-2.0 */
/* The scheduler's state of problems. Only a subject that may have something wrong is kept here, in one of the
 * queues for its next examination. This file calls nothing else of the scheduler. */
#pragma once

#include <uthash.h>

#include "base/budget.h"
#include "base/name_map.h"
#include "base/name_set.h"
#include "fleetd/scheduler/problems/conflicts.h"
#include "fleetd/scheduler/problems/problems.h"
#include "fleetd/scheduler/problems/spare_room.h"
#include "fleetd/scheduler/problems/unfit.h"
#include "raftstore/registry/registry.h"

/* A unit is flapping if systemd has restarted it this often within this time. */
#define FLAPPING_RESTARTS 5u
#define FLAPPING_MS       (UINT64_C(10) * 60 * 1000)
#define FLAPPING_STEPS    60u /* Restarts are counted in so many parts of that time. */

enum subject_type {
    SUBJECT_UNIT,
    SUBJECT_MACHINE,
    SUBJECT_CLUSTER, /* There is one, with the name "". */
    SUBJECT_TYPE_COUNT,
};

/* All subjects in a queue have the same delay, so appending keeps the queue sorted by due time. */
enum subject_queue {
    QUEUE_NOW,
    QUEUE_SOON,
    QUEUE_LATER,
    QUEUE_COUNT, /* In a subject: it is in no queue. */
};

#define QUEUE_SOON_MS  1000u
#define QUEUE_LATER_MS 10000u

struct tracked_key {
    char machine_id[MACHINE_ID_SIZE];
    uint8_t kind;
};

/* A finding that was there at the subject's last examination. */
struct tracked {
    struct tracked_key key;
    struct problem problem;
    bool is_open;  /* It has lasted, and is listed. */
    bool is_found; /* In the present examination. */
    uint64_t first_ms;
    UT_hash_handle hh;
};

/* The latest restarts of a unit by systemd on one machine. */
struct restarts {
    uint64_t newest_step;            /* Of the latest restart. */
    uint16_t counts[FLAPPING_STEPS]; /* For each step of time, the newest first. */
};

struct subject {
    enum subject_type type;
    const char *name; /* Of a machine: its id. */
    struct tracked *tracked;
    struct name_map restarts; /* By machine id. */
    uint64_t generation;      /* Of a unit, at its last examination. */

    enum subject_queue queue;
    uint64_t due_ms;
    struct subject *prev, *next;

    /* A unit is in the list 'affected' of the machine from whose absence it suffers. */
    struct subject *absent_machine, *affected, *affected_prev, *affected_next;
    size_t affected_count;
};

struct problems {
    struct name_map subjects[SUBJECT_TYPE_COUNT];
    struct subject *queues[QUEUE_COUNT];
    struct budget budget;
    struct problem *open[PROBLEM_KIND_COUNT];
    size_t open_count[PROBLEM_KIND_COUNT];
    size_t pending_count; /* Findings within their grace time. */

    unsigned level;   /* The cluster's feature level when the problems were last stored. */
    uint64_t lead_ms; /* When this leader began. */
    struct cluster_health cluster_health;
    struct spare_room spare_room;
    struct conflicts conflicts;
    struct unfit unfit;
    bool sites_are_due;            /* All sites are to be examined (outages.h), */
    uint64_t sites_ready_ms;       /* but not before this time. */
    struct name_set missing_files; /* By hash. */
    bool knows_files;              /* The file store has said which files it lacks. */
};

struct subject *subject_find(const struct problems *problems, enum subject_type type, const char *name);
struct subject *subject_get(struct problems *problems, enum subject_type type, const char *name);
/* Frees the subject if it has no finding, restart or affected unit, and is in no queue. */
void subject_release(struct problems *problems, struct subject *subject);

/* Has the subject examined after the queue's delay, unless that is due earlier already. Machines and the
 * cluster are cheap to examine, and go before all units. */
void subject_enqueue(struct problems *problems, struct subject *subject, enum subject_queue queue,
                     uint64_t now_ms);
void subject_dequeue(struct problems *problems, struct subject *subject);
struct subject *subject_next_due(const struct problems *problems); /* NULL: all queues are empty. */

/* 'machine_id' NULL: the unit does not suffer from an absent machine. */
void subject_set_absent_machine(struct problems *problems, struct subject *unit, const char *machine_id);

struct tracked *tracked_find(const struct subject *subject, enum problem_kind kind, const char *machine_id);
struct tracked *tracked_add(struct problems *problems, struct subject *subject, enum problem_kind kind,
                            const char *machine_id);
void tracked_open(struct problems *problems, struct tracked *tracked);
void tracked_remove(struct problems *problems, struct subject *subject, struct tracked *tracked);

/* The machine's state or membership may have changed. */
void problems_note_machine(struct problems *problems, const char *machine_id);
void problems_free(struct problems *problems);
