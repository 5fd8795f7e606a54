/* SPDX-License-Identifier: Apache-2.0 */
/* How many units the planner places in a second, on 1000 machines: units without options, and units that use
 * reservations and spread. And how long a plan takes when one job has ended and 10,000 others wait. For
 * people to look at; nothing is asserted but that all are placed. */
#include <config.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/alloc.h"
#include "constraints/plan.h"

#define MACHINES 1000u
#define UNITS    10000u
#define ROUNDS   5
#define GIB      ((uint64_t)1024 * 1024 * 1024)

static double cpu_seconds(void)
{
    struct timespec now;

    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

/* Twenty zones, and machines of three sizes. */
static struct plan_machine *machines_new(void)
{
    struct plan_machine *machines = xcalloc(MACHINES, sizeof *machines);

    for (unsigned i = 0; i < MACHINES; i++) {
        struct plan_label *zone = NEW0(struct plan_label);

        *zone = (struct plan_label){"zone", xasprintf("z%u", i % 20)};
        machines[i] = (struct plan_machine){
            .id = xasprintf("%08x", i * 2654435761u),
            .labels = zone,
            .label_count = 1,
            .available = true,
            .capacity = {.known = true,
                         .installed = (8 + i % 3 * 8) * GIB,
                         .memory = (7 + i % 3 * 8) * GIB,
                         .cpu = (4 + i % 3 * 4) * 100,
                         .cpus = 4 + i % 3 * 4},
        };
    }
    return machines;
}

static struct requirements *read_options(const char *text, const char *name)
{
    struct unit_file *file = NULL;
    struct requirements *requirements;

    if (unit_file_parse(text, strlen(text), &file, NULL) < 0)
        abort();
    requirements = requirements_new(file, name);
    unit_file_free(file);
    return requirements;
}

/* The best of some rounds, in placements a second. */
static void measure(const char *what, const char *options, unsigned templates)
{
    struct plan_machine *machines = machines_new();
    struct plan_unit *units = xcalloc(UNITS, sizeof *units);
    double best = 0;

    for (unsigned i = 0; i < UNITS; i++) {
        char *name = templates == 0 ? xasprintf("unit%u.service", i)
                                    : xasprintf("web%u@%u.service", i % templates, i / templates);

        units[i] = (struct plan_unit){
            .name = name, .requirements = read_options(options, name), .desired = UNIT_STATE_LAUNCHED};
    }
    for (int round = 0; round < ROUNDS; round++) {
        const struct plan_facts facts = {
            .machines = machines, .machine_count = MACHINES, .units = units, .unit_count = UNITS};
        const double begin = cpu_seconds();
        struct plan *plan = plan_new(&facts);
        const double rate = UNITS / (cpu_seconds() - begin);

        if (plan->change_count != UNITS)
            abort();
        best = rate > best ? rate : best;
        plan_free(plan);
    }
    printf("%-60s %8.0f placements a second\n", what, best);
}

static size_t carry_out(struct plan_unit *units, size_t count, const struct plan *plan)
{
    size_t changed = 0;

    for (size_t i = 0; i < count && changed < plan->change_count;
         i++) /* In the order of the units' launches. */
        if (streq(units[i].name, plan->changes[changed].unit))
            units[i].target = plan->changes[changed++].to;
    return changed;
}

/* The best of some rounds, in milliseconds. */
static void measure_queue(const char *what, const char *options, size_t running)
{
    struct plan_machine *machines = machines_new();
    const size_t count = running + UNITS;
    struct plan_unit *units = xcalloc(count, sizeof *units);
    const struct plan_facts facts = {
        .machines = machines, .machine_count = MACHINES, .units = units, .unit_count = count};
    double best = 0;

    for (size_t i = 0; i < count; i++) {
        char *name = xasprintf("job@%06zu.service", i);

        units[i] = (struct plan_unit){.name = name,
                                      .requirements = read_options(options, name),
                                      .desired = UNIT_STATE_LAUNCHED,
                                      .launch = i};
    }
    for (int round = 0; round <= ROUNDS; round++) {
        const double begin = cpu_seconds();
        struct plan *plan = plan_new(&facts);
        const double ms = (cpu_seconds() - begin) * 1000;

        if (carry_out(units, count, plan) != (round == 0 ? running : 1))
            abort();
        best = round <= 1 || ms < best ? ms : best;
        plan_free(plan);
        units[round].desired = UNIT_STATE_INACTIVE;
        units[round].target = NULL;
    }
    printf("%-60s %8.1f ms for a plan\n", what, best);
}

int main(void)
{
    measure("units without options", "[Service]\nExecStart=/bin/true\n", 0);
    measure("100 templates without options", "[Service]\nExecStart=/bin/true\n", 100);
    measure("100 templates that reserve memory and CPU and are spread over zones",
            "[Service]\nMemoryMax=512M\n[X-Fleet]\nReserveCPU=10%\nSpreadBy=zone\nMaxPer=zone=20\n", 100);
    /* 334 machines have room for one of them, 333 for three, and 333 for four. */
    measure_queue("the end of a job, 10,000 others wait for memory",
                  "[Service]\nType=oneshot\nMemoryMax=5G\n[X-Fleet]\nRunOnce=yes\n", 334 + 333 * 3 + 333 * 4);
    measure_queue("the end of a job, 10,000 others wait for a CPU",
                  "[Service]\nType=oneshot\n[X-Fleet]\nRunOnce=yes\n", 334 * 4 + 333 * 8 + 333 * 12);
    return 0;
}
