/* SPDX-License-Identifier: Apache-2.0 */
/* How much memory and CPU a unit reserves on its machine. For memory the first of these counts that is set:
 * ReserveMemory=, the larger of MemoryMin= and MemoryLow=, MemoryHigh=, MemoryMax=. For CPU only ReserveCPU=
 * counts: CPUQuota= is a ceiling that few units reach. Plain data: constraints/ decides. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "units/file.h"
#include "units/xfleet.h"

#define RESERVE_CPU_MAX 100000 /* Percent of one CPU. */

struct memory_amount {
    uint64_t bytes;
    unsigned permyriad; /* Of the memory that the machine has installed; then 'bytes' is 0. */
};

struct reservation {
    struct memory_amount memory[2]; /* The larger one counts. */
    const char *memory_option;      /* Where it comes from, as in "MemoryMax"; static. NULL: nowhere. */
    unsigned cpu;                   /* In percent of one CPU. */
};

/* Parsers for the table in options.h. */
const char *reservation_parse_memory(struct requirements *r, const char *value);
const char *reservation_parse_cpu(struct requirements *r, const char *value);

/* Reads a size in bytes, such as "512M", but no percentage. */
bool reservation_parse_size(const char *text, uint64_t *ret);

/* Whether the option is one of systemd's limits for memory, and whether systemd can read its value. */
bool reservation_is_limit(const char *name);
bool reservation_limit_is_valid(const char *value);

/* Reads systemd's limits, after all of [X-Fleet]. */
void reservation_read_limits(struct reservation *reservation, const struct unit_file *file);

/* The memory that is reserved on a machine with so much memory installed. */
uint64_t reservation_memory(const struct reservation *reservation, uint64_t installed);
