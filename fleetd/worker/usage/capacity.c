/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/usage/capacity.h"

#include <stdlib.h>
#include <string.h>

#include "fleetd/worker/usage/cpu_rate.h"

/* Smaller changes are not reported, in percent of what the host has. The use of CPUs varies more, and is
 * rarely what a unit waits for. */
#define MEMORY_STEP 2u
#define CPU_STEP    5u

void capacity_add(struct capacity_samples *samples, const struct measurement *before,
                  const struct measurement *now)
{
    samples->memory[samples->memory_count++ % CAPACITY_SAMPLES] = now->other_memory;
    if (before != NULL && before->taken_ms < now->taken_ms)
        samples->cpu[samples->cpu_count++ % CAPACITY_SAMPLES] = cpu_rate_others(before, now);
}

static size_t kept(size_t count)
{
    return count < CAPACITY_SAMPLES ? count : CAPACITY_SAMPLES;
}

static int compare(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

/* Peaks that last less than half of the time do not count at all. */
static uint64_t median(const uint64_t *values, size_t count)
{
    uint64_t sorted[CAPACITY_SAMPLES];

    memcpy(sorted, values, count * sizeof *values);
    qsort(sorted, count, sizeof *sorted, compare);
    return sorted[count / 2];
}

/* The use of the CPU comes in peaks, and all of them together count. */
static uint64_t mean(const uint64_t *values, size_t count)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < count; i++)
        sum += values[i];
    return count > 0 ? sum / count : 0;
}

Fleet__HostCapacity capacity_get(const struct capacity_samples *samples, const struct measurement *now,
                                 const struct config *config)
{
    Fleet__HostCapacity capacity = FLEET__HOST_CAPACITY__INIT;

    capacity.installed_memory = now->installed_memory;
    capacity.memory = config->memory > 0 ? config->memory : now->installed_memory;
    capacity.cpu = config->cpus > 0 ? config->cpus : now->cpu;
    capacity.other_memory = config->reserved_memory != CONFIG_MEASURED
                                ? config->reserved_memory
                                : median(samples->memory, kept(samples->memory_count));
    capacity.other_cpu = (uint32_t)mean(samples->cpu, kept(samples->cpu_count));
    return capacity;
}

static bool differs(uint64_t a, uint64_t b, uint64_t all, unsigned percent)
{
    return (a > b ? a - b : b - a) > all / 100 * percent;
}

bool capacity_matters(const Fleet__HostCapacity *told, const Fleet__HostCapacity *now)
{
    return told->installed_memory != now->installed_memory || told->memory != now->memory ||
           told->cpu != now->cpu ||
           differs(told->other_memory, now->other_memory, now->memory, MEMORY_STEP) ||
           differs(100 * told->other_cpu, 100 * now->other_cpu, 100 * now->cpu, CPU_STEP);
}
