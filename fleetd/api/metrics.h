/* SPDX-License-Identifier: Apache-2.0 */
/* The text of GET /metrics, in Prometheus' text format 0.0.4. Pure: numbers in, text out. The first
 * fleet's series keep their names (tests/COMPATIBILITY.md §4.8), and count what their names say. No label
 * has values that grow with the cluster, such as unit names or machine ids. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "raftstore/store.h"

#define METRICS_CONTENT_TYPE "text/plain; version=0.0.4"

/* One placement takes a unit from a machine, gives it to one, or does both. */
enum metrics_task {
    METRICS_TASK_UNSCHEDULE,
    METRICS_TASK_SCHEDULE,
    METRICS_TASK_COUNT,
};

enum metrics_failure {
    METRICS_FAILURE_AWAY,     /* A unit's machine is lost or was removed. */
    METRICS_FAILURE_RUN,      /* A decision did not reach the registry. */
    METRICS_FAILURE_SCHEDULE, /* A unit has lost its machine, and fits on no other. */
    METRICS_FAILURE_COUNT,
};

/* What this daemon has done as leader since it started. */
struct metrics_engine {
    uint64_t leader_since_ms; /* Since 1970; 0: this host does not lead. */
    uint64_t decisions;
    uint64_t tasks[METRICS_TASK_COUNT], task_failures[METRICS_TASK_COUNT];
    uint64_t failures[METRICS_FAILURE_COUNT];
};

/* Counts one placement of a decision. */
void metrics_count_placement(struct metrics_engine *engine, bool leaves, bool arrives, bool machine_away);
/* The placement was not applied: the store or the registry has refused it. */
void metrics_count_failed(struct metrics_engine *engine, size_t left, size_t arrived);

enum metrics_machine {
    METRICS_READY,
    METRICS_SUSPECTED,
    METRICS_HUNG,
    METRICS_MISSING,
    METRICS_LOST,
    METRICS_JOINING,
    METRICS_MACHINE_COUNT
};

/* systemd's active states; METRICS_OTHER for new ones. */
enum metrics_active {
    METRICS_ACTIVE,
    METRICS_RELOADING,
    METRICS_INACTIVE,
    METRICS_FAILED,
    METRICS_ACTIVATING,
    METRICS_DEACTIVATING,
    METRICS_OTHER,
    METRICS_ACTIVE_COUNT,
};

enum metrics_active metrics_active_from_string(const char *word);

/* About this process; 0 if unknown. */
struct metrics_process {
    double cpu_s, started_s; /* CPU time used; start time since 1970. */
    uint64_t resident_bytes, virtual_bytes, open_fds, max_fds;
};

struct metrics_code {
    unsigned status;
    uint64_t count;
};

struct metrics {
    const char *version;
    /* This host belongs to a cluster, leads it, has a session to the leader, and is connected to systemd. */
    bool member, leads, session, systemd;
    uint64_t certificate_ends_s; /* Since 1970; 0: this host has none. */
    uint64_t authority_ends_s;   /* Since 1970; 0: this host does not know of a CA. */
    uint64_t term, applied;
    uint64_t machines_registered;
    uint64_t machines[METRICS_MACHINE_COUNT]; /* Known only to the leader. */
    uint64_t machines_cordoned, machines_draining;
    uint64_t units[UNIT_STATE_COUNT]; /* By desired state. */
    uint64_t units_unplaced;          /* Without a machine, although they should have one. */
    uint64_t local_restarts;
    uint64_t local[METRICS_ACTIVE_COUNT]; /* Units on this host, by systemd's state. */
    uint64_t connections;
    const struct metrics_code *codes; /* HTTP responses by status. */
    size_t code_count;
    struct metrics_engine engine;
    struct store_stats store; /* All limits 0: this host has no store. */
    struct metrics_process process;
};

/* The caller owns the text. */
char *metrics_print(const struct metrics *metrics);
