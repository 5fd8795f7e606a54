/* SPDX-License-Identifier: Apache-2.0 */
/* A fake scheduler for tests of the API: it answers what the test has told it to. */
#pragma once

#include "fleetd/scheduler/problems/problems.h"
#include "fleetd/scheduler/scheduler.h"

#define FAKE_ITEMS_MAX 64

struct fake_report {
    const char *unit, *machine_id;
    struct scheduler_report report;
    struct report_details details;
};

struct fake_status {
    const char *unit;
    enum unit_outcome outcome;
    const char *machine_id, *active, *sub, *reason;
    const char *machine, *machine_reason; /* An entry in the list of machines; NULL: the list is empty. */
    size_t machine_times;                 /* How often the entry is in the list; 0: once. */
    bool unheard; /* The entry is also in the list of machines that cannot be reached. */
};

struct scheduler {
    bool leads;
    bool rolls;      /* Every unit has a rollout. */
    uint64_t ttl_ms; /* 0: the default. */
    const struct registry *registry;
    struct fake_report reports[FAKE_ITEMS_MAX]; /* Sorted by unit, then by machine. */
    size_t report_count;
    struct fake_status
        statuses[FAKE_ITEMS_MAX]; /* Any other unit is waiting, or gone if the registry does not have it. */
    size_t status_count;
    const char *lost, *expected, *missing; /* One machine each; all others are ready. */
    const char *stray;                /* A machine whose reports are of units that it was never assigned. */
    const char *going;                /* A machine that is being shut down. */
    const char *leaving;              /* A machine that was removed, and still has units to stop. */
    const char *lost_had;             /* A unit that the lost machine had. */
    const char *lost_owner;           /* It has had all data without a home before a restore. */
    struct machine_capacity capacity; /* Of every machine. */
    unsigned questions;               /* How often a status was read. */
    struct scheduler_move moves[4];   /* For rebalancing. */
    size_t move_count;
    const char *obstacle; /* NULL: none. */
    const char *no_machine,
        *no_other_machine;          /* Why a changed unit fits nowhere, or only in place; NULL: it fits. */
    struct registry_run global_run; /* The last run of every global unit on this machine. */
    struct plan_pending queue[4];   /* Jobs that wait. */
    size_t queue_count;
    const struct problem *problems[PROBLEM_KIND_COUNT]; /* A list for each kind. */
    const char *waiting;                                /* A unit that goes back with every other one. */
    const char *affected; /* A unit that suffers from each problem of a machine. */
};

void fake_scheduler_report(struct scheduler *scheduler, const char *unit, const char *machine_id,
                           const char *active, bool launched);
void fake_scheduler_status(struct scheduler *scheduler, const char *unit, enum unit_outcome outcome,
                           const char *machine_id, const char *reason);
