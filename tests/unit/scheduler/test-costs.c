/* SPDX-License-Identifier: Apache-2.0 */
/* How many steps (steps.h) the scheduler needs in a large cluster. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "fleetd/scheduler/placement/plan.h"
#include "fleetd/scheduler/state.h"
#include "tests/unit/support/effort.h"
#include "tests/unit/support/scheduler-world.h"
#include "tests/unit/support/steps.h"

struct costs {
    uint64_t start, report;
};

/* A leader would make a plan for each new unit, so the units of a test are stored before it leads. */
static void big_registry(struct world *w, size_t machines, size_t units)
{
    char name[64];

    world_init(w);
    w->unchecked = true;
    scheduler_check_plans(false);
    for (size_t i = 0; i < machines; i++) {
        snprintf(name, sizeof name, "%032zx", i + 1);
        registers(w, name, NULL);
    }
    for (size_t i = 0; i < units; i++) {
        snprintf(name, sizeof name, "unit-%zu.service", i);
        user_starts(w, name);
    }
}

static void leads_all(struct world *w, size_t machines)
{
    char id[64];

    leads(w);
    for (size_t i = 0; i < machines; i++) {
        snprintf(id, sizeof id, "%032zx", i + 1);
        opens_unchecked_session(w, id, i + 1);
    }
}

static void big_world(struct world *w, size_t machines, size_t units)
{
    big_registry(w, machines, units);
    leads_all(w, machines);
}

static struct costs costs_of(size_t machines, size_t units)
{
    struct effects effects = {0};
    struct costs costs;
    struct world w;
    uint64_t begin;

    big_world(&w, machines, units);
    assert_int_equal(w.placements, units);
    for (size_t i = 0; i < units; i += units / 10) {
        char name[64];

        snprintf(name, sizeof name, "unit-%zu.service", i);
        assert_string_not_equal(registry_unit(w.registry, name)->target, "");
    }
    begin = steps;
    for (int i = 0; i < 10; i++) {
        char name[64];

        snprintf(name, sizeof name, "late-%d.service", i);
        user_starts(&w, name);
        assert_string_not_equal(registry_unit(w.registry, name)->target, "");
    }
    costs.start = (steps - begin) / 10;
    begin = steps;
    for (int i = 0; i < 100; i++) {
        Fleet__UnitReport report = FLEET__UNIT_REPORT__INIT, *list[] = {&report};

        report.name = (char *)"unit-0.service";
        report.active_state = (char *)(i % 2 == 0 ? "active" : "inactive");
        scheduler_session_report(w.scheduler, registry_unit(w.registry, "unit-0.service")->target, 1, list, 1,
                                 w.now_ms, &effects);
        effects_done(&effects);
    }
    costs.report = (steps - begin) / 100;
    world_done(&w);
    return costs;
}

/* In a cluster that is ten times as large, a start may take about ten times as many steps, and a report,
 * which needs no plan, as many as there are machines. Quadratic costs would be a hundred times as many. */
static void test_what_it_costs(void **state)
{
    size_t size = effort_size(100);
    struct costs small = costs_of(size, 10 * size), large = costs_of(10 * size, 100 * size);

    print_message("a start: %ju and %ju steps; a report: %ju and %ju\n", (uintmax_t)small.start,
                  (uintmax_t)large.start, (uintmax_t)small.report, (uintmax_t)large.report);
    assert_in_range(large.start, 1, 15 * small.start);
    assert_in_range(large.report, 1, 15 * small.report);
}

/* The unit's machine reports its state. */
static void says(struct world *w, const char *unit, const char *active, const char *sub)
{
    Fleet__UnitReport report = FLEET__UNIT_REPORT__INIT, *list[] = {&report};
    const struct registry_unit *known = registry_unit(w->registry, unit);
    struct effects effects = {0};

    report.name = (char *)unit;
    report.active_state = (char *)active;
    report.sub_state = (char *)sub;
    report.generation = known->generation;
    report.launched = true;
    scheduler_session_report(w->scheduler, known->target, strtoull(known->target, NULL, 16), list, 1,
                             w->now_ms, &effects);
    effects_done(&effects);
}

/* The steps until all units of a cluster have failed once and were started again. */
static uint64_t costs_of_failures(size_t machines, size_t units, const char *burst)
{
    struct world w;
    uint64_t begin, taken;
    char name[64];

    big_world(&w, machines, units);
    cluster_sets(&w, "failure_limit_burst", burst);
    begin = steps;
    for (size_t i = 0; i < units; i++) {
        snprintf(name, sizeof name, "unit-%zu.service", i);
        says(&w, name, "activating", "auto-restart");
        says(&w, name, "active", "running");
    }
    user_starts(&w, "late.service");
    taken = steps - begin;
    assert_string_not_equal(registry_unit(w.registry, "late.service")->target, "");
    world_done(&w);
    return taken;
}

/* Counting a failure costs no more than a report. */
static void test_what_failures_cost(void **state)
{
    size_t units = effort_size(10000);
    uint64_t without = costs_of_failures(200, units, "0"), with = costs_of_failures(200, units, "5");

    print_message("%zu reports: %ju steps; with failures counted: %ju\n", 2 * units, (uintmax_t)without,
                  (uintmax_t)with);
    assert_in_range(with, 1, 2 * without);
}

/* ---- what one message may cost ---- */

enum said { ALL_OF_ITS_CLUSTER, ONE_AGAIN_AND_AGAIN, WHAT_IS_NOT_THERE, SAID };

static const char *const said_names[] = {"all units of the cluster", "one unit, again and again",
                                         "units that are not there"};

/* The steps for a session that begins with that many reports, for one more message with as many, and for
 * the loss of the host. */
static uint64_t costs_of_message(enum said said, size_t count)
{
    Fleet__UnitReport *reports = calloc(count, sizeof *reports), **list = calloc(count, sizeof *list);
    char(*names)[32] = calloc(count, sizeof *names), id[40];
    struct effects effects = {0};
    struct world w;
    uint64_t begin;

    big_world(&w, 3, count);
    snprintf(id, sizeof id, "%032x", 1);
    for (size_t i = 0; i < count; i++) {
        snprintf(names[i], sizeof *names, said == WHAT_IS_NOT_THERE ? "no-%zu.service" : "unit-%zu.service",
                 said == ONE_AGAIN_AND_AGAIN ? 0 : i);
        fleet__unit_report__init(&reports[i]);
        reports[i].name = names[i];
        reports[i].generation = 1;
        reports[i].launched = true;
        reports[i].active_state = (char *)(i % 2 == 0 ? "active" : "activating");
        list[i] = &reports[i];
    }
    begin = steps;
    scheduler_session_open(w.scheduler, id, 7, list, count, false, false, w.now_ms, &effects);
    effects_done(&effects);
    for (size_t i = 0; i < count; i++)
        reports[i].active_state = (char *)(i % 2 == 0 ? "failed" : "active");
    scheduler_session_report(w.scheduler, id, 7, list, count, w.now_ms, &effects);
    effects_done(&effects);
    scheduler_session_closed(w.scheduler, id, 7, w.now_ms, &effects);
    effects_done(&effects);
    for (unsigned i = 0; i < 30; i++) {
        w.now_ms += 1000;
        for (unsigned other = 2; other <= 3; other++) {
            char others_id[40];

            snprintf(others_id, sizeof others_id, "%032x", other);
            scheduler_session_heard(w.scheduler, others_id, other, w.now_ms);
        }
        scheduler_tick(w.scheduler, w.now_ms, &effects);
        effects_done(&effects);
    }
    assert_int_equal(scheduler_machine_state(w.scheduler, id), MACHINE_LOST);
    for (size_t i = 0; i < count; i++) {
        const struct registry_unit *unit = registry_unit(w.registry, names[i]);

        assert_int_equal(scheduler_machine_had(w.scheduler, id, names[i]),
                         unit != NULL && streq(unit->target, id));
    }
    begin = steps - begin;
    world_done(&w);
    free(reports);
    free(list);
    free(names);
    return begin;
}

/* Four times as many reports may take about four times as many steps. Quadratic costs would be sixteen
 * times as many. */
static void test_what_a_message_costs(void **state)
{
    for (enum said said = 0; said < SAID; said++) {
        uint64_t small = costs_of_message(said, 3000), large = costs_of_message(said, 12000);

        print_message("reports of %s: 3000 take %ju steps, 12000 take %ju\n", said_names[said],
                      (uintmax_t)small, (uintmax_t)large);
        assert_in_range(large, 1, 6 * small);
    }
}

/* ---- names of services ---- */

/* The steps for a report that changes a service of two instances, which ten machines watch, among 'names'
 * services. */
static uint64_t costs_of_a_name(size_t names)
{
    struct effects effects = {0};
    uint64_t begin, told = 0;
    struct world w;
    char name[64];

    big_registry(&w, 100, 0);
    for (size_t i = 0; i < 2 * names; i++) {
        char text[128];

        snprintf(name, sizeof name, "name-%zu@%zu.service", i / 2, i % 2);
        snprintf(text, sizeof text, PLAIN "[X-Fleet]\nAnnounce=http:%zu\n", 1024 + i);
        user_submits(&w, name, text, LAUNCHED);
    }
    leads_all(&w, 100);
    for (size_t i = 0; i < 100; i++) { /* Each machine watches a tenth of the names. */
        Fleet__WatchServices watch = FLEET__WATCH_SERVICES__INIT;
        char *added = name, id[40];

        watch.added = &added;
        watch.n_added = 1;
        snprintf(id, sizeof id, "%032zx", i + 1);
        for (size_t j = i % 10; j < names; j += 10) {
            snprintf(name, sizeof name, "name-%zu", j);
            scheduler_watch_services(w.scheduler, id, i + 1, &watch, w.now_ms, &effects);
            effects_done(&effects);
        }
    }
    for (int i = 0; i < 18; i++) { /* A new leader looks for problems in batches. */
        scheduler_tick(w.scheduler, w.now_ms += 250, &effects);
        effects_done(&effects);
    }
    scheduler_refresh_plan(w.scheduler); /* It would read the last marked units with the next report. */
    begin = steps;
    for (int i = 0; i < 100; i++) {
        Fleet__UnitReport report = FLEET__UNIT_REPORT__INIT, *list[] = {&report};
        const char *target = registry_unit(w.registry, "name-0@0.service")->target;

        report.name = (char *)"name-0@0.service";
        report.active_state = (char *)(i % 2 == 0 ? "active" : "inactive");
        w.now_ms++; /* Updates that follow each other at once are collected. */
        scheduler_session_report(w.scheduler, target, strtoull(target, NULL, 16), list, 1, w.now_ms,
                                 &effects);
        for (size_t j = 0; j < effects.count; j++)
            told += effects.items[j].kind == EFFECT_SERVICES ? effects.items[j].names.count : 0;
        effects_done(&effects);
    }
    begin = steps - begin;
    assert_int_equal(told, 100 * 10);
    world_done(&w);
    return begin / 100;
}

/* A change costs what it concerns, however many other names there are. */
static void test_what_a_name_costs(void **state)
{
    size_t names = effort_size(200);
    uint64_t small = costs_of_a_name(names), large = costs_of_a_name(10 * names);

    print_message("a change among %zu services: %ju steps; among ten times as many: %ju\n", names,
                  (uintmax_t)small, (uintmax_t)large);
    assert_in_range(large, 1, 2 * small);
}

/* The steps for a start beside 'count' units with one port, most of which wait for a machine. */
static uint64_t costs_of_a_port(size_t count)
{
    struct world w;
    uint64_t begin;
    char name[64];

    big_registry(&w, 3, 0);
    for (size_t i = 0; i < count; i++) {
        snprintf(name, sizeof name, "web-%zu.service", i);
        user_submits(&w, name, PLAIN "[X-Fleet]\nAnnounce=80\n", LAUNCHED);
    }
    leads_all(&w, 3);
    assert_int_equal(w.placements, 3);
    begin = steps;
    user_starts(&w, "late.service");
    begin = steps - begin;
    world_done(&w);
    return begin;
}

static void test_what_a_taken_port_costs(void **state)
{
    uint64_t small = costs_of_a_port(500), large = costs_of_a_port(2000);

    print_message("500 units with one port: %ju steps; 2000: %ju\n", (uintmax_t)small, (uintmax_t)large);
    assert_in_range(large, 1, 6 * small);
}

static void test_a_large_plan_is_carried_out_in_pieces(void **state)
{
    struct world w;

    big_world(&w, 20, 10000); /* applies() asserts that each part fits into a command. */
    assert_int_equal(w.placements, 10000);
    assert_true(w.schedules > 1);
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_large_plan_is_carried_out_in_pieces),
        cmocka_unit_test(test_what_it_costs),
        cmocka_unit_test(test_what_failures_cost),
        cmocka_unit_test(test_what_a_message_costs),
        cmocka_unit_test(test_what_a_name_costs),
        cmocka_unit_test(test_what_a_taken_port_costs),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
