/* SPDX-License-Identifier: Apache-2.0 */
/* How long the leader's loop needs for /metrics/cluster with 10,000 units on 100 machines, and what the
 * search for problems costs in each second of an idle cluster. For people to look at; no time is asserted. */
#include <config.h>

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/alloc.h"
#include "fleetd/api/monitoring/cluster_metrics.h"
#include "fleetd/scheduler/problems/problems.h"
#include "tests/unit/support/scheduler-world.h"

#define MACHINES 100u
#define UNITS    10000u
#define ROUNDS   10u
#define IDLE_S   1000u

static double cpu_ms(void)
{
    struct timespec now;

    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &now);
    return (double)now.tv_sec * 1e3 + (double)now.tv_nsec / 1e6;
}

static char ids[MACHINES][MACHINE_ID_SIZE];

/* No unit is an instance of a template, so each has series of its own. */
static void start_cluster(struct world *w)
{
    world_init(w);
    w->unchecked = true;
    scheduler_check_plans(false); /* The world would compare each plan with one from scratch. */
    for (unsigned i = 0; i < MACHINES; i++) {
        snprintf(ids[i], sizeof ids[i], "%032x", i + 1);
        registers(w, ids[i], NULL);
    }
    for (unsigned i = 0; i < UNITS; i++) {
        _cleanup_(freep) char *name = xasprintf("unit-%u.service", i);

        user_starts(w, name);
    }
    leads(w);
    for (unsigned i = 0; i < MACHINES; i++)
        opens_unchecked_session(w, ids[i], i + 1);
}

static void hear_all(struct world *w)
{
    for (unsigned i = 0; i < MACHINES; i++)
        scheduler_session_heard(w->scheduler, ids[i], i + 1, w->now_ms);
}

/* The first 'failed' units have failed, and all others are active. */
static void report_all(struct world *w, size_t failed)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(w->registry, &count);
    struct effects effects = {0};

    for (size_t i = 0; i < count; i++) {
        Fleet__UnitReport report = FLEET__UNIT_REPORT__INIT, *list[] = {&report};

        report.name = units[i]->name;
        report.generation = units[i]->generation;
        report.launched = true;
        report.result = (char *)"done";
        report.active_state = (char *)(i < failed ? "failed" : "active");
        scheduler_session_report(w->scheduler, units[i]->target, strtoull(units[i]->target, NULL, 16), list,
                                 1, w->now_ms, &effects);
        effects_done(&effects);
    }
    for (unsigned i = 0; i < 100; i++) {
        w->now_ms += 100;
        hear_all(w);
        scheduler_tick(w->scheduler, w->now_ms, &effects);
        effects_done(&effects);
    }
    assert(scheduler_problem_count(w->scheduler, PROBLEM_UNIT_FAILED) == failed);
}

static void measure_scrapes(struct world *w, const char *what)
{
    double sum_ms = 0, most_ms = 0;
    size_t size = 0;

    for (unsigned i = 0; i < ROUNDS; i++) {
        _cleanup_(freep) char *text = NULL;
        double ms;

        scheduler_registry_touched(w->scheduler); /* As after any command. */
        ms = cpu_ms();
        text = cluster_metrics_text(w->registry, w->scheduler);
        ms = cpu_ms() - ms;
        sum_ms += ms;
        most_ms = ms > most_ms ? ms : most_ms;
        size = strlen(text);
    }
    printf("a scrape, %s: %.1f ms, at most %.1f ms; %zu KiB\n", what, sum_ms / ROUNDS, most_ms, size / 1024);
}

/* Each machine sends a heartbeat in two seconds. */
static void measure_idle(struct world *w)
{
    const struct cluster_health cluster = {.voter_count = 3};
    const Fleet__HostHealth health = FLEET__HOST_HEALTH__INIT;
    const double begin_ms = cpu_ms();

    for (unsigned second = 0; second < IDLE_S; second++) {
        for (unsigned i = second % 2; i < MACHINES; i += 2)
            scheduler_set_health(w->scheduler, ids[i], &health);
        scheduler_set_cluster_health(w->scheduler, &cluster);
    }
    printf("problems in an idle second: %.1f us\n", (cpu_ms() - begin_ms) * 1e3 / IDLE_S);
}

int main(void)
{
    struct world w;

    start_cluster(&w);
    report_all(&w, 0);
    measure_scrapes(&w, "all units active");
    measure_idle(&w);
    report_all(&w, 1000);
    measure_scrapes(&w, "1000 units failed");
    world_done(&w);
    return 0;
}
