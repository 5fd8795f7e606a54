/* SPDX-License-Identifier: Apache-2.0 */
/* Measures what runs on this host: each unit that fleet has placed here, and everything else together. Walks
 * the tree of cgroup v2 once, and blocks: for a thread.
 *
 * "Memory" is memory that the kernel cannot simply drop: no file cache, no reclaimable slab. Hosts differ in
 * what they tell (cgroups(7), the kernel's cgroup-v2.rst), so there are three ways:
 *
 *   the root of all cgroups, with a memory controller   units: memory.stat; everything: MemTotal -
 * MemAvailable a container with a root of its own                  units and everything: memory.stat no
 * memory controller in this tree                   the private memory of the processes in each cgroup */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "base/str.h"

/* Where the kernel's files are. */
struct measure_roots {
    const char *cgroup, *proc; /* "/sys/fs/cgroup" and "/proc". */
};

struct unit_use {
    char *name;
    uint64_t memory, memory_peak; /* In bytes. The peak is the kernel's, with file cache; 0: unknown. */
    uint64_t cpu_usec;            /* Since the unit was started. */
    uint64_t tasks;               /* Processes and threads. */
};

struct measurement {
    uint64_t taken_ms;         /* When it began. */
    uint64_t installed_memory; /* In bytes: all that the host or its container may use. */
    unsigned cpu;              /* In percent of one CPU: 400 for four. */
    uint64_t other_memory;     /* Of everything but 'units'. */
    uint64_t other_tasks;
    uint64_t all_cpu_usec;  /* Of everything, 'units' included, since the host was booted. */
    struct unit_use *units; /* Sorted by name. Units without processes are missing. */
    size_t count, capacity;
};

/* 'placed': the names of the units that fleet has placed here, sorted. 'user': they belong to the user's
 * service manager. Fails if there is no tree of cgroup v2. The caller frees *ret with measurement_done(). */
int measure(const struct measure_roots *roots, const struct strlist *placed, bool user,
            struct measurement *ret, struct err *err);
void measurement_done(struct measurement *measurement);

/* NULL: the unit was not measured. */
const struct unit_use *measurement_unit(const struct measurement *measurement, const char *name);
