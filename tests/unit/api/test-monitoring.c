/* SPDX-License-Identifier: Apache-2.0 */
/* GET /problems, /metrics/cluster and /targets. */
#include <config.h>

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "fleetd/api/monitoring/cluster_metrics.h"
#include "fleetd/api/monitoring/exposition.h"
#include "fleetd/api/monitoring/problems.h"
#include "tests/unit/support/api-world.h"

#define STARTED "{\"desiredState\":\"launched\"," PLAIN "}"
#define JOB(more)                                                                                   \
    "{\"desiredState\":\"launched\",\"options\":[" OPTION("Service", "Type", "oneshot") "," OPTION( \
        "Service", "ExecStart", "/bin/true") "," OPTION("X-Fleet", "RunOnce", "yes") more "]}"

static void two_machines(struct world *w)
{
    add_machine(w, ID_A, "alpha", "10.0.0.1", 1);
    add_machine(w, ID_B, "beta", "10.0.0.2", 2);
}

static struct problem problem_of(enum problem_kind kind, const char *unit, const char *machine_id)
{
    return (struct problem){.kind = kind,
                            .unit = unit,
                            .machine_id = machine_id,
                            .since_wall_ms = 1000,
                            .reason = (char *)"why",
                            .advice = (char *)"what"};
}

static void scrape(struct world *w)
{
    w->now_ms += CLUSTER_METRICS_CACHE_MS;
    ask(w, "GET", "/metrics/cluster", NULL);
    assert_int_equal(w->status, 200);
}

static size_t count_in(const char *text, const char *piece)
{
    size_t count = 0;

    for (const char *p = strstr(text, piece); p != NULL; p = strstr(p + 1, piece))
        count++;
    return count;
}

/* ---- problems ---- */

static void test_problems(void **state)
{
    const struct problem disk = problem_of(PROBLEM_DISK_LOW, "", ID_A),
                         lost = problem_of(PROBLEM_MACHINE_LOST, "", ID_B);
    struct world *w = *state;

    two_machines(w);
    assert_get(
        w, V1 "/problems", NULL,
        "{\"errors\":0,\"leftOut\":0,\"problems\":[],\"settled\":true,\"state\":\"running\",\"warnings\":0}");
    w->scheduler.problems[PROBLEM_DISK_LOW] = &disk;
    ask(w, "GET", V1 "/problems", NULL);
    assert_has(w, "\"state\":\"running\",\"warnings\":1");
    w->scheduler.problems[PROBLEM_MACHINE_LOST] = &lost;
    w->scheduler.affected = "db.service";
    ask(w, "GET", V1 "/problems", NULL);
    assert_has(
        w,
        "[{\"advice\":\"what\",\"affectedCount\":1,\"affectedUnits\":[\"db.service\"],\"hostname\":\"beta\","
        "\"kind\":\"machine-lost\",\"machineID\":\"" ID_B "\",\"reason\":\"why\",\"severity\":\"error\","
        "\"since\":1000,\"summary\":\"beta is lost\",\"unit\":\"\"},");
    assert_has(w, "\"state\":\"degraded\"");

    /* A host's own data would say that all is well. */
    w->leads = w->scheduler.leads = false;
    ask_raw(w, &(struct ask){"GET", V1 "/problems", .query = "stale=yes"});
    assert_int_equal(w->status, 503);
}

static void test_many_problems_are_counted(void **state)
{
    enum { COUNT = API_PROBLEMS_MAX + 7 };
    _cleanup_(freep) struct problem *many = xcalloc(COUNT, sizeof *many);
    struct world *w = *state;

    put(w, "x.service", STARTED, 201);
    for (size_t i = 0; i < COUNT; i++) {
        many[i] = problem_of(PROBLEM_UNIT_FAILED, "x.service", "");
        many[i].next = i + 1 < COUNT ? &many[i + 1] : NULL;
    }
    w->scheduler.problems[PROBLEM_UNIT_FAILED] = many;
    ask(w, "GET", V1 "/problems", NULL);
    assert_has(w, "{\"errors\":1007,\"leftOut\":7,");
    scrape(w);
    assert_has(w, "fleet_problem{kind=\"unit-failed\",severity=\"error\",unit=\"\",machine=\"\"} 7\n");
}

/* ---- metrics ---- */

static void test_new_cluster_has_every_kind_at_zero(void **state)
{
    struct world *w = *state;

    scrape(w);
    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++) {
        _cleanup_(freep) char *line =
            xasprintf("\nfleet_problems{kind=\"%s\",severity=\"%s\"} 0\n", problem_kind_row(kind)->name,
                      severity_to_string(problem_kind_row(kind)->severity));

        assert_has(w, line);
    }
    assert_has(w, "\nfleet_backup_last_timestamp_seconds 0.000\n");
}

static void test_instances(void **state)
{
    static const char *const names[] = {"web@1.service", "web@1.socket", "web@2.service", "web@3.service",
                                        "web@4.service"};
    struct world *w = *state;

    two_machines(w);
    for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
        put(w, names[i], STARTED, 201);
        place(w, names[i], i == 3 ? ID_B : ID_A);
    }
    put(w, "idle.service", "{" PLAIN "}", 201);
    fake_scheduler_report(&w->scheduler, "web@1.service", ID_A, "active", true);
    fake_scheduler_report(&w->scheduler, "web@1.service", ID_B, "active", true); /* An old copy. */
    fake_scheduler_report(&w->scheduler, "web@2.service", ID_A, "failed", true);
    fake_scheduler_report(&w->scheduler, "web@3.service", ID_B, "active", true);
    scrape(w);
    assert_has(
        w,
        "\nfleet_instances_wanted{unit=\"idle.service\"} 0\nfleet_instances_wanted{unit=\"web@.service\"} 4\n"
        "fleet_instances_wanted{unit=\"web@.socket\"} 1\n#");
    assert_has(w, "\nfleet_instances_active{unit=\"web@.service\"} 2\n");
    w->scheduler.missing = ID_B;
    scrape(w);
    assert_has(w, "\nfleet_instances_active{unit=\"web@.service\"} 1\n");
    assert_has(w, "\nfleet_machine_state{machine=\"beta\",state=\"missing\"} 1\n");
    assert_has(w, "\nfleet_machine_state{machine=\"beta\",state=\"ready\"} 0\n");
}

static void test_runs_add_no_series(void **state)
{
    const struct problem failed = problem_of(PROBLEM_RUN_FAILED, "run-00000007.service", "");
    struct world *w = *state;
    size_t lines;

    two_machines(w);
    put(w, "dump.service", JOB(""), 201);
    place(w, "dump.service", ID_A);
    record_run(w, "dump.service", "0123456789abcdef", FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED, 0);
    scrape(w);
    assert_has(w, "\nfleet_run_last_success_timestamp_seconds{unit=\"dump.service\"} ");
    lines = count_in(w->body, "\n");
    for (unsigned i = 0; i < 1000; i++) {
        _cleanup_(freep) char *name = xasprintf(i % 2 == 0 ? "mine-%u.service" : "run-%08x.service", i);

        put(w, name, i % 2 == 0 ? JOB("," OPTION("X-Fleet", "RemoveAfterSec", "1h")) : JOB(""), 201);
        place(w, name, ID_A);
        record_run(w, name, "0123456789abcdef", FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED, 0);
    }
    scrape(w);
    assert_int_equal(count_in(w->body, "\n"), lines);
    w->scheduler.problems[PROBLEM_RUN_FAILED] = &failed;
    scrape(w);
    assert_has(w, "\nfleet_problem{kind=\"run-failed\",severity=\"error\",unit=\"\",machine=\"\"} 1\n");
}

static void test_scrapes_share_a_text_only_under_one_leader(void **state)
{
    struct world *w = *state;

    scrape(w);
    put(w, "x.service", STARTED, 201);
    ask(w, "GET", "/metrics/cluster", NULL);
    assert_lacks(w, "x.service");
    api_yield(w->api);
    ask(w, "GET", "/metrics/cluster", NULL);
    assert_has(w, "x.service");

    w->scheduler.expected = ID_B; /* A new leader would say that nothing is active. */
    ask(w, "GET", "/metrics/cluster", NULL);
    assert_int_equal(w->status, 503);
}

static void test_any_text_is_a_valid_label(void **state)
{
    _cleanup_(strbuf_done) struct strbuf text = {0};

    exposition_sample(&text, "m", LABELS("a", "x\\x2dy\"\n", "b", "\xff\xc3\xa4"), 12);
    exposition_sample_milli(&text, "n", NULL, 1005);
    assert_string_equal(text.text, "m{a=\"x\\\\x2dy\\\"\\n\",b=\"?\xc3\xa4\"} 12\nn 1.005\n");
}

/* ---- targets ---- */

static void test_targets(void **state)
{
    static const char *const wrong[] = {"port=0", "port=65536", "port=-1", "port=80x", "port=80&service=web"};
    struct world *w = *state;

    two_machines(w);
    w->scheduler.lost = ID_B;
    ask(w, "GET", "/targets", NULL);
    assert_has(w, "{\"labels\":{\"__meta_fleet_machine\":\"beta\",\"__meta_fleet_machine_id\":\"" ID_B "\"");
    assert_int_equal(count_in(w->body, ":7391\"]"), 2);
    ask_raw(w, &(struct ask){"GET", V1 "/targets", .query = "port=9100"});
    assert_int_equal(count_in(w->body, ":9100\"]"), 2);
    for (size_t i = 0; i < ARRAY_SIZE(wrong); i++) {
        ask_raw(w, &(struct ask){"GET", "/targets", .query = wrong[i]});
        assert_int_equal(w->status, 400);
    }
}

/* Prometheus would drop the targets that a list lacks. */
static void test_incomplete_targets_are_an_error(void **state)
{
    struct world *w = *state;

    assert_get(w, "/targets", "service=web", "[]");
    w->scheduler.expected = ID_B;
    ask_raw(w, &(struct ask){"GET", "/targets", .query = "service=web"});
    assert_int_equal(w->status, 503);
    w->leads = w->scheduler.leads = false;
    ask_raw(w, &(struct ask){"GET", "/targets", .query = "stale=yes"});
    assert_int_equal(w->status, 503);
}

#define NEWEST(name) cmocka_unit_test_setup_teardown(name, world_setup_newest, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        NEWEST(test_problems),
        NEWEST(test_many_problems_are_counted),
        NEWEST(test_new_cluster_has_every_kind_at_zero),
        NEWEST(test_instances),
        NEWEST(test_runs_add_no_series),
        NEWEST(test_scrapes_share_a_text_only_under_one_leader),
        NEWEST(test_any_text_is_a_valid_label),
        NEWEST(test_targets),
        NEWEST(test_incomplete_targets_are_an_error),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
