/* SPDX-License-Identifier: Apache-2.0 */
/* Incidents in which an update could stop too many copies, start one too many, or be misjudged. */
#include <config.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/scheduler.h"
#include "raftstore/registry/restore_points/points.h"
#include "tests/sim/sim-pages.h"
#include "tests/unit/support/incident.h"
#include "units/health/url_response.h"

#define X           "x.service"
#define START_FIRST X_FLEET "UpdateOrder=start-first\n"
#define FAILS_ON_1  "[Service]\nExecStart=" SIM_FALSE "-1\n"
#define THREE       X_FLEET "Replicas=3\nFailureLimitBurst=0\n"

/* X runs on h03, and a second copy can only go to h01. */
static void running(const char *text)
{
    allow_only("3");
    apply(X, text);
    pass(REST_MS);
    allow_only("13");
    watch_units(X);
}

/* The new copy fails, and then loses its machine. */
static void assert_falls_back(void)
{
    const uint32_t run = process_on(3, X)->run;

    pass(2 * REST_MS);
    assert_string_equal(registry_unit(sim_truth(), X)->target, HOST(1)->machine_id);
    sim_power_cut(HOST(1));
    pass(REST_MS);
    assert_string_equal(registry_unit(sim_truth(), X)->target, HOST(3)->machine_id);
    assert_non_null(process_on(3, X));
    assert_int_equal(process_on(3, X)->run, run);
}

static void a_failed_restart_spares_the_old_copy(unsigned variant)
{
    running(FAILS_ON_1 START_FIRST);
    restart(X, false);
    assert_falls_back();
}

static void a_failed_revision_with_an_inherited_restart_spares_the_old_copy(unsigned variant)
{
    set_credential("key", "old");
    running(FAILS_ON_1 "ImportCredential=key\n" START_FIRST);
    set_credential("key", "new");
    assert_falls_back();
    reboot(1);
    apply(X, FAILS_ON_1 "ImportCredential=key\nNice=1\n" START_FIRST);
    assert_falls_back();
}

static void a_credential_during_a_preparation_restarts_nothing_in_place(unsigned variant)
{
    set_credential("key", "old");
    running(SERVICE(1) "ImportCredential=key\n" START_FIRST);
    apply(X, SERVICE(1) "ImportCredential=key\n" START_FIRST "ExecPrepare=" SIM_SLOW "\n");
    pass(5000 + UINT64_C(10000) * variant);
    set_credential("key", "new");
    pass(2 * REST_MS);
    assert_int_equal(watched.least_active, 1);
    assert_int_equal(watched.starts, 1);
}

static void apply_as_application(const char *unit, const char *text)
{
    json_t *change = unit_to_apply(unit, text, "launched");

    json_object_set_new(change, "folder", json_integer(0));
    request("POST", "units",
            json_pack("{s:[o], s:[s], s:[s]}", "units", change, "folders", "/shop", "origins", "a"));
}

static unsigned count_processes_with(const char *prefix, const char *value)
{
    unsigned count = 0;

    for (unsigned i = 0; i < 4; i++)
        for (const struct sim_unit *unit = sim_systemd_units(HOST(i)); unit != NULL; unit = unit->next)
            count += unit->running && str_has_prefix(unit->name, prefix) && unit->credentials.count == 1 &&
                     strstr(unit->credentials.items[0], value) != NULL;
    return count;
}

#define KEYED(n)   SERVICE(n) "ImportCredential=key\n[X-Fleet]\nUpdateWatchSec=10\nRollbackWithState=yes\n"
#define GLOBAL     "Global=true\n"
#define UNPREPARED "ExecPrepare=" SIM_FALSE "\n"

/* The restart has reached one of four copies when the update is stored. */
static void a_rolling_restart_goes_on_after_an_aborted_update(unsigned variant)
{
    static const char *const kinds[][3] = {
        {"web.service", KEYED(1) GLOBAL, KEYED(2) GLOBAL UNPREPARED},
        {"web@.service", KEYED(1) "Replicas=4\n", KEYED(2) "Replicas=4\n" UNPREPARED},
    };
    const char *const *kind = kinds[variant % 2];

    set_credential("key", "old");
    apply_as_application(kind[0], kind[1]);
    pass(2 * REST_MS);
    watch_units("web");
    set_credential("key", "new");
    pass(5000);
    assert_int_equal(count_processes_with("web", "new"), 1);
    apply_as_application(kind[0], kind[2]);
    pass(3 * REST_MS);
    assert_int_equal(registry_points(sim_truth())->outcome, POINT_ABORTED);
    assert_int_equal(count_processes_with("web", "new"), 4);
    assert_int_equal(watched.least_active, 3);
}

#define SLOWLY_PREPARED "ExecPrepare=" SIM_SLOW "\n"

static void a_credential_before_the_stop_restarts_no_copies_together(unsigned variant)
{
    static const char *const kinds[][3] = {
        {"web.service", KEYED(1) GLOBAL, KEYED(2) GLOBAL SLOWLY_PREPARED UNPREPARED},
        {"web@.service", KEYED(1) "Replicas=4\n", KEYED(2) "Replicas=4\n" SLOWLY_PREPARED UNPREPARED},
    };
    const char *const *kind = kinds[variant % 2];

    set_credential("key", "old");
    apply_as_application(kind[0], kind[1]);
    pass(2 * REST_MS);
    watch_units("web");
    apply_as_application(kind[0], kind[2]);
    pass(2000);
    assert_int_equal(registry_points(sim_truth())->phase, POINT_PREPARING);
    set_credential("key", "new");
    pass(6 * REST_MS);
    assert_int_equal(registry_points(sim_truth())->outcome, POINT_ABORTED);
    assert_int_equal(count_processes_with("web", "new"), 4);
    assert_int_equal(watched.least_active, 3);
    assert_int_equal(watched.starts, 4);
}

static bool point_is_before_stop(void)
{
    return registry_points(sim_truth())->phase < POINT_STOPPING;
}

/* The second variant applies the file that three machines still have. */
static void an_update_in_one_stop_spreads_no_failed_revision(unsigned variant)
{
    set_credential("key", "old");
    apply_as_application(X, KEYED(1) GLOBAL);
    pass(2 * REST_MS);
    apply(X, "[Service]\nExecStart=" SIM_FALSE "\n" X_FLEET GLOBAL);
    pass(REST_MS);
    watch_units(X);
    assert_int_equal(watched.least_active, 3);
    apply_as_application(X, variant == 0 ? KEYED(2) GLOBAL UNPREPARED : KEYED(1) GLOBAL);
    for (unsigned ms = 0; ms < REST_MS && point_is_before_stop(); ms++)
        pass(1);
    assert_int_equal(watched.least_active, 3);
    pass(3 * REST_MS);
    assert_int_equal(registry_points(sim_truth())->outcome, variant == 0 ? POINT_ABORTED : POINT_DONE);
    assert_int_equal(watched.least_active, variant == 0 ? 3 : 0);
    assert_int_equal(count_processes_with(X, "old"), 4);
}

#define PICKY SERVICE(1) X_FLEET "OnDisconnect=stop\nExecPrepare=" SIM_FALSE "-0\n"

/* Only h01 and h02 can prepare the three replicas. A short job drives the one on h01 away, so its old copy
 * runs on. Another replica would wait for ever there. */
static void a_copy_that_awaits_a_preparation_keeps_its_place(unsigned variant)
{
    static const char *const replicas[] = {"web@1.service", "web@2.service", "web@3.service"};
    _cleanup_(freep) char *path = xasprintf("/%s/metadata/pick", HOST(1)->machine_id);

    request("PATCH", "machines", json_pack("[{s:s, s:s, s:s}]", "op", "add", "path", path, "value", "yes"));
    apply("web@.service",
          variant % 2 == 0 ? PICKY "Replicas=3\nMaxPer=machine=1\n" : PICKY "Replicas=3\nConflicts=web@*\n");
    pass(5000);
    watch_units("web@");
    apply(X, "[Service]\nType=oneshot\nExecStart=" SIM_FALSE "\n[X-Fleet]\nRunOnce=yes\nReplaces=web@*\n"
             "MachineMetadata=pick=yes\n");
    pass(2 * REST_MS);
    assert_int_equal(watched.least_active, 2);
    for (size_t i = 0; i < ARRAY_SIZE(replicas); i++)
        assert_int_equal(streq(registry_unit(sim_truth(), replicas[i])->target, HOST(1)->machine_id),
                         process_on(1, replicas[i]) != NULL);
}

static void apply_with_web(const char *unit, const char *text, const char *web_text)
{
    change_units(unit_to_apply(unit, text, "launched"), unit_to_apply("web@.service", web_text, "launched"));
    pass(2 * REST_MS);
}

static void replicas_that_leave_their_peer_are_updated_in_turn(unsigned variant)
{
    apply_with_web(X, SERVICE(1) X_FLEET, SERVICE(1) THREE "MachineOf=" X "\n");
    watch_units("web@");
    apply_with_web(X, SERVICE(2) X_FLEET, SERVICE(2) THREE);
    assert_int_equal(watched.starts, 3);
    assert_int_equal(watched.least_active, 2);
}

static void the_pair_with_a_failed_replica_is_updated_first(unsigned variant)
{
    static const char *const replicas[] = {"web@1.service", "web@2.service", "web@3.service"};

    allow_only("3");
    apply_with_web("x@.service", SERVICE(1) THREE, SERVICE(1) THREE "MachineOf=x@%i.service\n");
    sim_systemd_meddle(HOST(3), sim_systemd_unit(HOST(3), replicas[variant]), true);
    pass(5000);
    watch_units("web@");
    apply_with_web("x@.service", SERVICE(2) THREE, SERVICE(2) THREE "MachineOf=x@%i.service\n");
    assert_int_equal(watched.starts, 3);
    assert_int_equal(watched.least_active, 2);
}

static void a_unit_that_was_global_waits_for_its_other_copies(unsigned variant)
{
    apply(X, SERVICE(1) X_FLEET "Global=yes\n");
    pass(REST_MS);
    watch_units(X);
    sim_fleetd_kill(HOST(2));
    sim_fleetd_kill(HOST(3));
    apply(X, SERVICE(2) X_FLEET "MachineID=h03\n");
    pass(1000);
    sim_fleetd_start(HOST(3));
    pass(5000);
    assert_int_equal(watched.starts, 0);
    sim_fleetd_start(HOST(2));
    pass(REST_MS);
    assert_int_equal(watched.starts, 1);
}

/* ---- published URLs ---- */

#define WEB "web@.service"
#define SITE(page)                                                                            \
    "[Service]\nExecStart=/bin/work\nEnvironment=" SIM_PAGE page "\n" X_FLEET "Announce=80\n" \
    "Publish=http://site.test\nReplicas=3\nDynamicPort=yes\nUpdateOnFailure=rollback\n"
#define VERDICT_MS (5 * REST_MS) /* Longer than the time to serve, and a rollback. */

static struct {
    const struct sim_page *page;       /* What the script responds instead. */
    const struct sim_host *first_host; /* The first one with the new revision. */
    bool is_warm[4];                   /* By host: it has responded before. */
    unsigned requests;                 /* That h01 has got. */
} site;

static const struct sim_page *replace_each_page(const struct sim_host *host, const struct sim_page *page)
{
    return site.page;
}

static const struct sim_page *replace_first_pages(const struct sim_host *host, const struct sim_page *page)
{
    if (site.is_warm[host->index])
        return page;
    site.is_warm[host->index] = true;
    return site.page;
}

static const struct sim_page *replace_later_logins(const struct sim_host *host, const struct sim_page *page)
{
    if (!streq(page->name, "login"))
        return page;
    site.first_host = site.first_host ?: host;
    return host == site.first_host ? page : site.page;
}

static const struct sim_page *replace_pages_on_h01(const struct sim_host *host, const struct sim_page *page)
{
    site.requests += host == HOST(1);
    return host == HOST(1) ? site.page : page;
}

static void publish(const char *text)
{
    request("PATCH", "settings", json_pack("{s:{s:s}}", "settings", "service_network", "10.96.0.0/16"));
    apply(WEB, text);
    pass(2 * REST_MS);
    assert_true(registry_newest_revision(registry_unit(sim_truth(), WEB))->healthy);
}

/* All copies, old and new, respond with 500 after this time. */
static void assert_release_survives_outage(uint64_t delay_ms)
{
    const struct sim_page error = {"outage", true, 500, delay_ms, 0, 0};
    const struct registry_revision *newest;

    site.page = &error;
    sim_page_script = replace_each_page;
    apply(WEB, SITE("login"));
    pass(2 * VERDICT_MS);
    sim_page_script = NULL;
    newest = registry_newest_revision(registry_unit(sim_truth(), WEB));
    assert_non_null(strstr(newest->content->text, SIM_PAGE "login"));
    assert_int_equal(newest->state, ROLLOUT_DONE);
}

static void a_slow_page_does_not_hide_an_outage(unsigned variant)
{
    sim_page_script = NULL;
    publish(SITE("leisurely"));
    assert_release_survives_outage(1000);
}

/* The errors are too slow for the short wait that a slow page gets. */
static void a_slow_first_response_does_not_hide_an_outage(unsigned variant)
{
    static const struct sim_page cold = {"cold", false, 200, 2 * URL_RESPONSE_SLOW_MS, 0, 0};

    site.page = &cold;
    memset(site.is_warm, 0, sizeof site.is_warm);
    sim_page_script = replace_first_pages;
    publish(SITE("quick") "MaxPer=machine=1\n");
    assert_release_survives_outage(4000);
}

static void a_revision_that_serves_only_in_its_first_copy_is_rolled_back(unsigned variant)
{
    const struct registry_unit *unit;

    sim_page_script = NULL;
    publish(SITE("quick") "MaxPer=machine=1\n");
    site.page = sim_page_of(variant == 0 ? SIM_PAGE "bad-gateway" : SIM_PAGE "hangs");
    site.first_host = NULL;
    sim_page_script = replace_later_logins;
    apply(WEB, SITE("login") "MaxPer=machine=1\n");
    pass(2 * VERDICT_MS);
    sim_page_script = NULL;
    assert_non_null(site.first_host);
    unit = registry_unit(sim_truth(), WEB);
    assert_non_null(strstr(registry_newest_revision(unit)->content->text, SIM_PAGE "quick"));
    for (size_t i = 0; i < unit->revision_count; i++)
        if (strstr(unit->revisions[i].content->text, SIM_PAGE "login") != NULL)
            assert_false(unit->revisions[i].healthy);
}

static void set_links_of(unsigned host, bool up)
{
    for (unsigned other = 0; other < sim.host_count; other++) {
        sim_link_set(host, other, up || other == host);
        sim_link_set(other, host, up || other == host);
    }
}

/* A new leader first hears of copies that fail. The machine whose copies serve connects a moment later. */
static void a_new_leader_waits_for_the_copies_that_serve(unsigned variant)
{
    static const struct sim_page error = {"error", true, 500, 1, 0, 0};
    const struct registry_unit *unit;

    sim_page_script = NULL;
    allow_only("13");
    publish(SITE("quick"));
    site.page = &error;
    sim_page_script = replace_pages_on_h01;
    set_links_of(3, false);
    sim_power_cut(HOST(0));
    for (unsigned ms = 0; ms < REST_MS && sim_leader() == NULL; ms++)
        pass(1);
    pass(500);
    apply(WEB, SITE("bad-gateway"));
    pass(2000);
    set_links_of(3, true);
    pass(REST_MS / 4);
    sim_page_script = NULL;
    pass(2 * VERDICT_MS);
    unit = registry_unit(sim_truth(), WEB);
    assert_non_null(strstr(registry_newest_revision(unit)->content->text, SIM_PAGE "quick"));
}

static size_t count_copies_with_visitors(void)
{
    Fleet__ServiceRecord *record = scheduler_service(sim_leader()->scheduler, "web");
    const size_t count = record->n_instances;

    fleet__service_record__free_unpacked(record, NULL);
    return count;
}

/* Its load would move to the other copies, and break them in turn. After a new start, it has to warm up. */
static void an_overloaded_copy_keeps_its_visitors(unsigned variant)
{
    static const unsigned statuses[] = {500, 502, 503, URL_STATUS_TIMED_OUT};
    const struct sim_page overloaded = {"overloaded", true, statuses[variant], 1, 0, 0};

    sim_page_script = NULL;
    allow_only("123");
    publish(SITE("quick") "MaxPer=machine=1\n");
    site.page = &overloaded;
    site.requests = 0;
    sim_page_script = replace_pages_on_h01;
    for (unsigned ms = 0; ms < 3 * REST_MS; ms += 1000) {
        pass(1000);
        assert_int_equal(count_copies_with_visitors(), 3);
    }
    assert_in_range(site.requests, 15, 35);
    restart(WEB, true);
    pass(REST_MS);
    assert_int_equal(count_copies_with_visitors(), 2);
    sim_page_script = NULL;
    pass(REST_MS);
    assert_int_equal(count_copies_with_visitors(), 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        INCIDENT(a_failed_restart_spares_the_old_copy, 2),
        INCIDENT(a_failed_revision_with_an_inherited_restart_spares_the_old_copy, 2),
        INCIDENT(a_credential_during_a_preparation_restarts_nothing_in_place, 4),
        INCIDENT(a_rolling_restart_goes_on_after_an_aborted_update, 4),
        INCIDENT(a_credential_before_the_stop_restarts_no_copies_together, 4),
        INCIDENT(an_update_in_one_stop_spreads_no_failed_revision, 2),
        INCIDENT(a_copy_that_awaits_a_preparation_keeps_its_place, 4),
        INCIDENT(replicas_that_leave_their_peer_are_updated_in_turn, 2),
        INCIDENT(the_pair_with_a_failed_replica_is_updated_first, 3),
        INCIDENT(a_unit_that_was_global_waits_for_its_other_copies, 2),
        INCIDENT(a_slow_page_does_not_hide_an_outage, 1),
        INCIDENT(a_slow_first_response_does_not_hide_an_outage, 1),
        INCIDENT(a_revision_that_serves_only_in_its_first_copy_is_rolled_back, 2),
        INCIDENT(a_new_leader_waits_for_the_copies_that_serve, 1),
        INCIDENT(an_overloaded_copy_keeps_its_visitors, 4),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
