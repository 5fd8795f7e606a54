/* SPDX-License-Identifier: Apache-2.0 */
/* When a site is down, what explains that, and that no problem ends while its machine is silent. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/problems/outages.h"
#include "fleetd/scheduler/problems/subjects.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world-parts.h"

#define SHOP  "shop.service"
#define DB    "db.service"
#define PROXY "proxy.service"
#define PROXY_FILE \
    PLAIN "LoadCredential=fleet.routes\n[X-Fleet]\nMachineID=cccccccc\nAnnounce=443\nMayNotify=requests\n"
#define PUBLISHED "Announce=http:80\nPublish=https://shop.test\nNeeds=-db\nUpdateWatchSec=1\n"

static const struct problem *outage(const struct world *w)
{
    return scheduler_problems(w->scheduler, PROBLEM_SITE_DOWN);
}

/* "shop.service responds with 500; unit-failed db.service", or "". */
static const char *outage_text(const struct world *w)
{
    static char text[1024];
    const struct problem *causes[PROBLEM_CAUSES_MAX];
    _cleanup_(strbuf_done) struct strbuf list = {0};
    size_t count;

    if (outage(w) == NULL)
        return "";
    assert_null(outage(w)->next);
    assert_null(strstr(outage(w)->advice, "rollback"));
    count = scheduler_problem_causes(w->scheduler, outage(w), causes);
    strbuf_add(&list, outage(w)->reason);
    for (size_t i = 0; i < count; i++)
        strbuf_addf(&list, "; %s%s%s", problem_kind_row(causes[i]->kind)->name,
                    causes[i]->unit[0] != '\0' ? " " : "", causes[i]->unit);
    snprintf(text, sizeof text, "%s", list.text);
    return text;
}

static void responds(struct world *w, unsigned status)
{
    item_of(machine_of(w, "a"), SHOP)->url_status = status;
    reports(w, "a", SHOP, "active");
}

/* The shop runs on "a", and its database on "b". */
static void begin(struct world *w, unsigned status)
{
    three_machines(w);
    raise_level(w);
    cluster_sets(w, "service_network", "10.96.0.0/16");
    user_submits(w, DB, ON_B "Announce=5432\n", LAUNCHED);
    user_submits(w, SHOP, ON_A PUBLISHED, LAUNCHED);
    advance(w, 1000);
    reports(w, "b", DB, "active");
    responds(w, status);
    advance(w, 5000);
}

/* A proxy repeats its notice for this long. */
static void visitors_fail(struct world *w, uint64_t ms)
{
    Fleet__Notice notice = FLEET__NOTICE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    user_submits(w, PROXY, PROXY_FILE, LAUNCHED);
    advance(w, 2000);
    reports(w, "c", PROXY, "active");
    notice.unit = (char *)SHOP;
    notice.topic = (char *)"requests";
    notice.text = (char *)"9 of 9 requests have failed";
    notice.severity = SEVERITY_WARNING;
    notice.author = (char *)PROXY;
    notice.ttl_ms = 45000;
    command.body_case = FLEET__COMMAND__BODY_NOTICE;
    command.notice = &notice;
    for (uint64_t passed = 0; passed < ms; passed += 5000) {
        command.wall_ms = scheduler_wall_ms(w->scheduler);
        applies(w, &command);
        advance(w, 5000);
    }
}

static void loses_its_host(struct world *w)
{
    loses_power(w, "a");
}

static void crashes(struct world *w)
{
    fails(w, "a", SHOP, "done");
}

static void gives_errors(struct world *w)
{
    responds(w, 500);
}

static void is_unavailable(struct world *w)
{
    responds(w, 503);
}

static void loses_its_page(struct world *w)
{
    responds(w, 404);
}

static void loses_its_database(struct world *w)
{
    fails(w, "b", DB, "done");
    responds(w, 500);
}

static void loses_its_databases_host(struct world *w)
{
    loses_power(w, "b");
    responds(w, 500);
}

static void needs_no_database(struct world *w)
{
    fails(w, "b", DB, "done");
}

static void fails_only_for_visitors(struct world *w)
{
    visitors_fail(w, 120000);
    assert_int_equal(scheduler_problem_count(w->scheduler, PROBLEM_SITE_FAILING), 1);
}

static void fails_for_visitors_without_database(struct world *w)
{
    fails(w, "b", DB, "done");
    visitors_fail(w, 5000);
}

static void is_stopped_by_a_user(struct world *w)
{
    user_loads(w, SHOP);
    reports(w, "a", SHOP, "inactive");
}

static void starts_slowly(struct world *w)
{
    user_restarts(w, SHOP);
    reports(w, "a", SHOP, "activating");
}

static void loses_its_proxy(struct world *w)
{
    user_submits(w, PROXY, PROXY_FILE, LAUNCHED);
    advance(w, 2000);
    fails(w, "c", PROXY, "done");
}

static void test_when_a_site_is_down(void **state)
{
    static const struct {
        void (*fault)(struct world *w);
        uint64_t calm_ms, due_ms; /* It has no outage after the one time, and this one after the other. */
        const char *text;
    } rows[] = {
        {loses_its_host, TTL_MS / 2, TTL_MS + 10000, "shop.service has no active instance; machine-lost"},
        {crashes, 3000, 8000, "shop.service has no active instance; unit-failed shop.service"},
        {gives_errors, 15000, 25000, "shop.service responds with 500"},
        {is_unavailable, 50000, 65000, "shop.service responds with 503"},
        {starts_slowly, 50000, 65000, "shop.service has no active instance"},
        {loses_its_database, 3000, 8000, "shop.service responds with 500; unit-failed db.service"},
        {loses_its_databases_host, 3000, TTL_MS + 10000, "shop.service responds with 500; machine-lost"},
        {fails_for_visitors_without_database, 0, 1000,
         "its visitors' requests fail, and db.service does not work; unit-failed db.service"},
        {loses_its_proxy, 0, 15000, "no proxy works on any machine; unit-failed proxy.service"},
        {loses_its_page, 0, 120000, ""},
        {needs_no_database, 0, 120000, ""},
        {fails_only_for_visitors, 0, 1000, ""},
        {is_stopped_by_a_user, 0, 120000, ""},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct world w;

        begin(&w, 200);
        rows[i].fault(&w);
        advance(&w, rows[i].calm_ms);
        if (rows[i].calm_ms > 0 && outage(&w) != NULL)
            fail_msg("row %zu is an outage too early: %s", i, outage_text(&w));
        advance(&w, rows[i].due_ms - rows[i].calm_ms);
        if (!streq(outage_text(&w), rows[i].text))
            fail_msg("row %zu has the outage \"%s\"", i, outage_text(&w));
        if (outage(&w) != NULL)
            assert_int_equal(outage(&w)->yields_to_probe,
                             rows[i].fault != fails_for_visitors_without_database);
        world_done(&w);
    }
}

static void test_a_site_that_has_never_served_is_not_down(void **state)
{
    struct world w;

    begin(&w, 500);
    advance(&w, 2 * OUTAGE_CHANGING_MS);
    assert_null(outage(&w));
    world_done(&w);
}

static void test_an_outage_ends_only_with_a_good_response(void **state)
{
    struct world w;
    uint64_t since_wall_ms;

    begin(&w, 200);
    crashes(&w);
    advance(&w, 10000);
    since_wall_ms = outage(&w)->since_wall_ms;
    assert_string_equal(outage(&w)->parts.items[0], "https://shop.test");
    assert_non_null(strstr(registry_problem(w.registry, "site-down", SHOP, "")->reason, "https://shop.test"));

    leads(&w);
    advance(&w, TTL_MS / 2);
    opens_session(&w, "a");
    opens_session(&w, "b");
    opens_session(&w, "c");
    responds(&w, URL_STATUS_NONE);
    advance(&w, 20000);
    item_of(machine_of(&w, "a"), SHOP)->restarts = 1;
    reports(&w, "a", SHOP, "activating");
    responds(&w, 200); /* For a moment of a crash loop. */
    advance(&w, 3000);
    responds(&w, 502);
    advance(&w, 20000);
    assert_int_equal(outage(&w)->since_wall_ms, since_wall_ms);

    responds(&w, 200);
    advance(&w, 2000);
    assert_null(outage(&w));
    world_done(&w);
}

/* The broken unit may work on a machine that does not report, but nothing shows that it does. */
static void test_an_outage_outlasts_the_silence_of_its_cause(void **state)
{
    static const struct {
        void (*fault)(struct world *w);
        const char *machine, *unit;
    } rows[] = {{loses_its_proxy, "c", PROXY}, {fails_for_visitors_without_database, "b", DB}};

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct world w;
        uint64_t since_wall_ms;

        begin(&w, 200);
        rows[i].fault(&w);
        advance(&w, 15000);
        since_wall_ms = outage(&w)->since_wall_ms;
        is_stopped(&w, rows[i].machine);
        responds(&w, 200);
        advance(&w, 2000);
        if (outage(&w) == NULL)
            fail_msg("the outage of row %zu has ended", i);
        opens_session(&w, rows[i].machine);
        advance(&w, 2000);
        assert_int_equal(outage(&w)->since_wall_ms, since_wall_ms);
        reports(&w, rows[i].machine, rows[i].unit, "active");
        advance(&w, 2 * QUEUE_LATER_MS);
        assert_null(outage(&w));
        world_done(&w);
    }
}

static void test_a_silent_proxy_that_has_worked_prolongs_no_outage(void **state)
{
    struct world w;

    begin(&w, 200);
    user_submits(&w, PROXY, PROXY_FILE, LAUNCHED);
    advance(&w, 2000);
    reports(&w, "c", PROXY, "active");
    gives_errors(&w);
    advance(&w, 25000);
    assert_non_null(outage(&w));
    is_stopped(&w, "c");
    responds(&w, 200);
    advance(&w, 2000);
    assert_null(outage(&w));
    world_done(&w);
}

static void test_no_problem_ends_with_the_loss_of_its_machine(void **state)
{
    Fleet__HostHealth health = FLEET__HOST_HEALTH__INIT;
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, "pinned.service", ON_B, LAUNCHED);
    user_submits(&w, "global.service", GLOBAL, LAUNCHED);
    all_report(&w, "active");
    fails(&w, "b", "pinned.service", "done");
    fails(&w, "b", "global.service", "done");
    health.disk_low = true;
    scheduler_set_health(w.scheduler, machine_of(&w, "b")->id, &health);
    advance(&w, 2000);
    loses_power(&w, "b");
    for (uint64_t passed = 0; passed < 2 * TTL_MS + 2 * QUEUE_LATER_MS; passed += 500) {
        assert_int_equal(scheduler_problem_count(w.scheduler, PROBLEM_UNIT_FAILED), 2);
        assert_int_equal(scheduler_problem_count(w.scheduler, PROBLEM_DISK_LOW), 1);
        advance(&w, 500);
    }
    assert_int_equal(scheduler_problem_count(w.scheduler, PROBLEM_MACHINE_LOST), 1);

    is_removed(&w, "b");
    advance(&w, 2 * QUEUE_LATER_MS);
    assert_int_equal(scheduler_problem_count(w.scheduler, PROBLEM_UNIT_FAILED), 0);
    assert_int_equal(scheduler_problem_count(w.scheduler, PROBLEM_DISK_LOW), 0);
    world_done(&w);
}

static void test_a_new_leader_keeps_the_failure_on_a_lost_machine(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    user_submits(&w, "rival-a.service", ON_A, LAUNCHED);
    user_submits(&w, "rival-c.service", PLAIN "[X-Fleet]\nMachineID=cccccccc\n", LAUNCHED);
    user_submits(&w, "lone.service", PLAIN "[X-Fleet]\nConflicts=rival-*\n", LAUNCHED);
    all_report(&w, "active");
    fails(&w, "b", "lone.service", "done");
    advance(&w, 2000);
    loses_power(&w, "b");
    advance(&w, 3 * TTL_MS);
    leads(&w);
    advance(&w, 500);
    opens_session(&w, "a");
    opens_session(&w, "c");
    for (uint64_t passed = 0; passed < 2 * TTL_MS + 2 * QUEUE_LATER_MS; passed += 500) {
        assert_int_equal(scheduler_problem_count(w.scheduler, PROBLEM_UNIT_FAILED), 1);
        advance(&w, 500);
    }
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_when_a_site_is_down),
        cmocka_unit_test(test_a_site_that_has_never_served_is_not_down),
        cmocka_unit_test(test_an_outage_ends_only_with_a_good_response),
        cmocka_unit_test(test_an_outage_outlasts_the_silence_of_its_cause),
        cmocka_unit_test(test_a_silent_proxy_that_has_worked_prolongs_no_outage),
        cmocka_unit_test(test_no_problem_ends_with_the_loss_of_its_machine),
        cmocka_unit_test(test_a_new_leader_keeps_the_failure_on_a_lost_machine),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
