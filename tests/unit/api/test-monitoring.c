/* SPDX-License-Identifier: Apache-2.0 */
/* GET /problems, /metrics/cluster, /targets and /overview. */
#include <config.h>

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "fleetd/api/monitoring/cluster_metrics.h"
#include "fleetd/api/monitoring/exposition.h"
#include "fleetd/api/monitoring/problems.h"
#include "fleetd/api/overview/overview.h"
#include "fleetd/api/overview/view.h"
#include "fleetd/http/json.h"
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

/* Returns the query that waits for the next version of the list. The caller owns it. */
static char *query_after(struct world *w, const char *path)
{
    json_auto_t *json = NULL;

    ask_raw(w, &(struct ask){.method = "GET", .path = path, .query = "after="});
    json = json_loads(w->body, 0, NULL);
    return xasprintf("waitMs=5000&after=%s", json_string_value(json_object_get(json, "version")));
}

static void test_lists_wait_for_a_change(void **state)
{
    static const char *const paths[] = {V1 "/problems", V1 "/machines"};
    const struct problem disk = problem_of(PROBLEM_DISK_LOW, "", ID_A);
    struct world *w = *state;

    for (size_t i = 0; i < ARRAY_SIZE(paths); i++) {
        _cleanup_(freep) char *query = query_after(w, paths[i]);
        const struct ask request = {.method = "GET", .path = paths[i], .query = query};
        unsigned answers;

        assert_int_not_equal(ask_raw(w, &request), 0);
        answers = w->answers;
        api_tick(w->api, w->now_ms += 4999);
        assert_int_equal(w->answers, answers);
        api_tick(w->api, w->now_ms += 1);
        assert_int_equal(w->status, 204);

        assert_int_not_equal(ask_raw(w, &request), 0);
        if (i == 0)
            w->scheduler.problems[PROBLEM_DISK_LOW] = &disk;
        else
            add_machine(w, ID_B, "gamma", "10.0.0.2", 2);
        api_tick(w->api, w->now_ms += 1000);
        assert_has(w, i == 0 ? "disk-low" : "gamma");
        assert_int_equal(ask_raw(w, &request), 0);
    }
}

static void test_no_list_waits_beside_an_older_host(void **state)
{
    ask_raw(*state, &(struct ask){.method = "GET", .path = V1 "/problems", .query = "after="});
    assert_has(*state, "\"problems\"");
    assert_lacks(*state, "version");
}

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

static void test_an_outage_names_its_url_and_its_causes(void **state)
{
    const struct problem lost = problem_of(PROBLEM_MACHINE_LOST, "", ID_B),
                         failing = problem_of(PROBLEM_SITE_FAILING, "web.service", "");
    struct problem down = problem_of(PROBLEM_SITE_DOWN, "web.service", "");
    struct world *w = *state;

    two_machines(w);
    strlist_add(&down.parts, "https://shop.test");
    w->scheduler.problems[PROBLEM_SITE_DOWN] = &down;
    w->scheduler.problems[PROBLEM_MACHINE_LOST] = &lost;
    w->scheduler.problems[PROBLEM_SITE_FAILING] = &failing;
    ask(w, "GET", V1 "/problems", NULL);
    assert_has(w, "\"summary\":\"https://shop.test is down\"");
    assert_has(w, "\"url\":\"https://shop.test\"");
    assert_has(w, "\"causes\":[{\"kind\":\"machine-lost\",\"machineID\":\"" ID_B "\",\"unit\":\"\"}]");
    assert_has(w, "\"partOf\":{\"kind\":\"site-down\",\"machineID\":\"\",\"unit\":\"web.service\"}");
    strlist_done(&down.parts);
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

static void test_ready_machines_are_left_out_first(void **state)
{
    struct world *w = *state;

    two_machines(w);
    for (unsigned i = 0; i < CLUSTER_METRICS_MACHINES_MAX; i++) {
        _cleanup_(freep) char *id = xasprintf("%032x", i + 1), *name = xasprintf("node%u", i),
                              *ip = xasprintf("10.1.%u.%u", i / 256, i % 256);

        add_machine(w, id, name, ip, 3 + i);
    }
    w->scheduler.missing = ID_B; /* Its id is the last one. */
    scrape(w);
    assert_has(w, "\nfleet_machine_state{machine=\"beta\",state=\"missing\"} 1\n");
    assert_has(w, "\nfleet_metrics_left_out{type=\"machines\"} 2\n");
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

static void test_no_target_leads_prometheus_to_its_own_host(void **state)
{
    static const struct {
        const char *cluster_address, *public_ip, *target;
    } cases[] = {
        {"10.0.0.9:7390", "10.0.0.2", "10.0.0.9:7391"},
        {"[fd00::9]:7390", "", "[fd00::9]:7391"},
        {"127.0.0.1:7390", "10.0.0.2", "10.0.0.2:7391"},
        {"any.example:7390", "10.0.0.2", "10.0.0.2:7391"},
        {"127.0.0.1:7390", "127.0.0.1", NULL},
        {"localhost:7390", "::1", NULL},
        {"127.1:7390", "0.0.0.0", NULL},
        {"0x7f000001:7390", "", NULL},
        {"[::ffff:127.0.0.1]:7390", "169.254.0.1", NULL},
    };
    Fleet__RegisterMachine machine = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    struct world *w = *state;

    two_machines(w);
    machine.machine_id = (char *)ID_B;
    machine.hostname = (char *)"beta";
    machine.server_id = 2;
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &machine;

    machine.cluster_address = (char *)"beta.example:7390";
    world_apply(w, &command);
    ask(w, "GET", "/targets", NULL);
    assert_has(w, "beta.example:7391");

    ask(w, "PATCH", V1 "/settings", "{\"settings\":{\"host_role\":\"none\"}}");
    assert_in_range(w->status, 200, 204);
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        machine.cluster_address = (char *)cases[i].cluster_address;
        machine.public_ip = (char *)cases[i].public_ip;
        world_apply(w, &command);
        ask(w, "GET", "/targets", NULL);
        assert_int_equal(count_in(w->body, ":7391\"]"), cases[i].target != NULL ? 2 : 1);
        assert_has(w, cases[i].target ?: "10.0.0.1:7391");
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

/* ---- the overview ---- */

static void pass(struct world *w, uint64_t ms)
{
    w->now_ms += ms;
    while (api_deadline_ms(w->api) <= w->now_ms)
        api_tick(w->api, w->now_ms);
}

static uint64_t ask_overview(struct world *w, const char *query)
{
    w->status = 0;
    return ask_raw(w, &(struct ask){"GET", V1 "/overview", .query = query});
}

static void look(struct world *w, const char *query)
{
    pass(w, OVERVIEW_REFRESH_MS);
    ask_overview(w, query);
    pass(w, 0);
    assert_int_equal(w->status, 200);
}

/* Asks for what comes after the last response. */
static uint64_t ask_for_news(struct world *w, unsigned wait_ms)
{
    _cleanup_(http_json_decrefp) json_t *json = json_loads(w->body, 0, NULL);
    _cleanup_(freep) char *query =
        xasprintf("after=%s&waitMs=%u", json_string_value(json_object_get(json, "version")), wait_ms);

    return ask_overview(w, query);
}

/* "a.service failed 0/1, b@.service active 2/2" */
static void assert_rows(struct world *w, const char *query, const char *wanted)
{
    _cleanup_(strbuf_done) struct strbuf text = {0};
    _cleanup_(http_json_decrefp) json_t *json = NULL;
    json_t *row;
    size_t i;

    look(w, query);
    json = json_loads(w->body, 0, NULL);
    strbuf_add(&text, "");
    json_array_foreach (json_object_get(json, "units"), i, row)
        strbuf_addf(&text, "%s%s %s %lld/%lld", i > 0 ? ", " : "",
                    json_string_value(json_object_get(row, "name")),
                    json_string_value(json_object_get(row, "state")),
                    json_integer_value(json_object_get(row, "active")),
                    json_integer_value(json_object_get(row, "wanted")));
    assert_string_equal(text.text, wanted);
    assert_int_equal(json_integer_value(json_object_get(json, "matching")), i);
}

static void start_many(struct world *w, const char *before, unsigned count, const char *after)
{
    _cleanup_(strbuf_done) struct strbuf body = {0};

    strbuf_add(&body, "{\"units\":[");
    for (unsigned i = 0; i < count; i++)
        strbuf_addf(&body, "%s{\"name\":\"%s%u%s\",\"desiredState\":\"launched\"," PLAIN "}",
                    i > 0 ? "," : "", before, i, after);
    strbuf_add(&body, "]}");
    ask(w, "POST", V1 "/units", body.text);
    assert_int_equal(w->status, 200);
}

static void test_overview_has_a_row_for_each_template_worst_first(void **state)
{
    struct world *w = *state;

    two_machines(w);
    put(w, "agent.service",
        "{\"desiredState\":\"launched\",\"options\":[" OPTION("Unit", "Description", "<b>%p</b>") "," OPTION(
            "X-Fleet", "Global", "yes") "," OPTION("X-Fleet", "Labels", "app=ops") "]}",
        201);
    put(w, "spare@.service", "{" PLAIN "}", 201);
    start_many(w, "web@", 2, ".service");
    place(w, "web@0.service", ID_A);
    place(w, "web@1.service", ID_B);
    fake_scheduler_report(&w->scheduler, "agent.service", ID_B, "active", true);
    fake_scheduler_report(&w->scheduler, "web@0.service", ID_A, "active", true);
    fake_scheduler_status(&w->scheduler, "web@1.service", OUTCOME_FAILED, ID_B, "exit status 3");

    assert_rows(w, NULL, "web@.service failed 1/2, agent.service active 1/2, spare@.service inactive 0/0");
    assert_has(w, "\"reason\":\"exit status 3\"");
    assert_has(w, "\"description\":\"\\u003cb\\u003eagent\\u003c/b\\u003e\"");
    assert_rows(w, "state=active", "agent.service active 1/2");
    assert_has(w, "\"unitStates\":[{\"count\":1,\"state\":\"failed\"},{\"count\":1,\"state\":\"active\"},");
    assert_rows(w, "pattern=WEB", "web@.service failed 1/2");
    assert_rows(w, "pattern=*@0.*", "web@.service active 1/1");
    assert_rows(w, "label=app=ops", "agent.service active 1/2");
    assert_rows(w, "machineID=" ID_A, "agent.service active 0/1, web@.service active 1/1");
    assert_lacks(w, "beta");
    assert_rows(w, "unit=web@0.service", "web@0.service active 1/1");
    assert_has(w, "\"template\":\"web@.service\"");
    assert_rows(w, "unit=web@.service", "web@.service failed 1/2");
    assert_true(strstr(w->body, "\"name\":\"web@1.service") < strstr(w->body, "\"name\":\"web@0.service"));
    assert_rows(w, "unit=none.service", "");
}

static void test_overview_refuses_bad_queries(void **state)
{
    static const char *const queries[] = {"state=broken", "pattern=[", "offset=-1",
                                          "waitMs=1s",    "list=all",  "label=="};
    struct world *w = *state;

    for (size_t i = 0; i < ARRAY_SIZE(queries); i++) {
        ask_overview(w, queries[i]);
        assert_int_equal(w->status, 400);
    }
    w->scheduler.expected = ID_B;
    ask_overview(w, NULL);
    assert_int_equal(w->status, 503);
}

static void test_overview_follows_reports_at_most_once_a_second(void **state)
{
    struct world *w = *state;

    put(w, "x.service", STARTED, 201);
    look(w, NULL);
    ask_for_news(w, 20000);
    fake_scheduler_status(&w->scheduler, "x.service", OUTCOME_FAILED, "", "exit status 3");
    api_unit_changed(w->api, "x.service");
    pass(w, OVERVIEW_PAUSE_MS - 1);
    assert_int_equal(w->status, 0);
    pass(w, 1);
    assert_has(w, "exit status 3");

    /* A report that changes nothing ends no wait. */
    ask_for_news(w, 3000);
    api_unit_changed(w->api, "x.service");
    pass(w, 2999);
    assert_int_equal(w->status, 0);
    pass(w, 1);
    assert_has(w, "\"unchanged\":true");

    /* After a pause, a reader that does not wait gets the present state, and not that of the last survey. */
    fake_scheduler_status(&w->scheduler, "x.service", OUTCOME_FAILED, "", "signal KILL");
    api_unit_changed(w->api, "x.service");
    pass(w, OVERVIEW_PAUSE_MS);
    ask_for_news(w, 0);
    pass(w, 0);
    assert_has(w, "signal KILL");

    ask_for_news(w, 20000);
    api_yield(w->api);
    assert_int_equal(w->status, 503);
    assert_int_equal(api_deadline_ms(w->api), UINT64_MAX);
}

static void test_overview_is_bounded_and_shared(void **state)
{
    enum { BATCH = 1100 };
    struct world *w = *state;
    uint64_t handle;

    start_many(w, "a", BATCH, ".service");
    start_many(w, "b", BATCH, ".service");
    api_unit_changed(w->api, "");
    assert_int_equal(api_deadline_ms(w->api), UINT64_MAX);

    w->scheduler.questions = 0;
    ask_overview(w, NULL);
    ask_overview(w, "list=machines");
    api_tick(w->api, w->now_ms);
    assert_in_range(w->scheduler.questions, 1, SURVEY_SLICE);
    assert_int_equal(w->status, 0);
    pass(w, 0);
    assert_int_equal(ask_overview(w, NULL), 0);
    assert_int_equal(w->scheduler.questions, 2 * BATCH);
    assert_int_equal(count_in(w->body, "\"instanceCount\""), OVERVIEW_ROWS_MAX);
    assert_has(w, "\"matching\":2200");
    ask_overview(w, "offset=2197");
    assert_int_equal(count_in(w->body, "\"instanceCount\""), 3);

    /* The last reader leaves. */
    handle = ask_for_news(w, 20000);
    api_cancel(w->api, handle);
    api_unit_changed(w->api, "");
    pass(w, OVERVIEW_PAUSE_MS + OVERVIEW_REFRESH_MS);
    assert_int_equal(w->scheduler.questions, 2 * BATCH);
    assert_int_equal(api_deadline_ms(w->api), UINT64_MAX);
}

#define NEWEST(name) cmocka_unit_test_setup_teardown(name, world_setup_newest, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_lists_wait_for_a_change, world_setup_newest, world_teardown),
        TEST(test_no_list_waits_beside_an_older_host),
        NEWEST(test_problems),
        NEWEST(test_an_outage_names_its_url_and_its_causes),
        NEWEST(test_many_problems_are_counted),
        NEWEST(test_new_cluster_has_every_kind_at_zero),
        NEWEST(test_instances),
        NEWEST(test_ready_machines_are_left_out_first),
        NEWEST(test_runs_add_no_series),
        NEWEST(test_scrapes_share_a_text_only_under_one_leader),
        NEWEST(test_any_text_is_a_valid_label),
        NEWEST(test_targets),
        NEWEST(test_no_target_leads_prometheus_to_its_own_host),
        NEWEST(test_incomplete_targets_are_an_error),
        NEWEST(test_overview_has_a_row_for_each_template_worst_first),
        NEWEST(test_overview_refuses_bad_queries),
        NEWEST(test_overview_follows_reports_at_most_once_a_second),
        NEWEST(test_overview_is_bounded_and_shared),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
