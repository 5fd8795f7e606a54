/* SPDX-License-Identifier: Apache-2.0 */
/* A copy is healthy only if it serves the ports that have served before. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "fleetd/scheduler/drains/failure_limit.h"
#include "tests/unit/support/rollout-world.h"
#include "units/port_set.h"

#define PORTS "Announce=80 admin:81\n"
#define ONE   "web@1.service"

static struct requirements *parse(const char *lines)
{
    _cleanup_(freep) char *text = xasprintf("[X-Fleet]\nAnnounce=%s\n", lines);
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    return requirements_new(file, ONE);
}

static void a_port_takes_over_from_one_that_has_served(void **state)
{
    static const struct {
        const char *before, *after;
        uint32_t served, required;
    } rows[] = {
        {"80", "80", 0, 0},
        {"80", "81", 1, 1},
        {"a:80", "b:81", 1, 1},
        {"80", "80 new:81", 1, 1},
        {"a:80 b:81", "b:81 a:80", 1, 2},
        {"a:80 b:81", "b:81", 1, 0},
        {"a:80 b:81", "b:81 a:82", 1, 2},
        {"53 53/udp", "53 53/udp", 2, 2},
        {"80 b:81", "80 b:81\nOptionalPorts=81", 3, 1},
        {"80", "80\nOptionalPorts=80\nPublish=http://a.test", 1, 1},
        {"80\nPublish=http://a.test", "80 http:81\nPublish=http://a.test", 1, 3},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(requirements_freep) struct requirements *before = parse(rows[i].before),
                                                          *after = parse(rows[i].after);

        assert_int_equal(port_set_inherit(before, rows[i].served, after), rows[i].required);
    }
}

/* The port "admin" never serves. */
static void serves(struct world *w, const char *unit, bool has_port)
{
    const char name[] = {placed_on(w, unit)[0], '\0'};
    struct item *item = item_of(machine_of(w, name), unit);

    item->serving = FLEET__SERVING__SERVING_NOT_YET;
    item->serving_ports = has_port;
    reports(w, name, unit, "active");
}

static void begin(struct world *w)
{
    three_machines(w);
    raise_level(w);
    w->hashes = true;
}

static void update_to_deaf_revision(struct world *w, bool has_served, const char *text)
{
    begin(w);
    user_applies(w, WEB, FIRST PORTS);
    all_report(w, "active");
    serves(w, ONE, has_served);
    advance(w, 6000);
    assert_int_equal(newest(w)->state, ROLLOUT_DONE);
    user_applies(w, WEB, text);
    reports(w, "a", ONE, "activating");
    serves(w, ONE, false);
}

static void a_port_that_has_never_served_delays_nothing(void **state)
{
    struct world w;

    update_to_deaf_revision(&w, false, SECOND PORTS);
    advance(&w, 6000);
    assert_int_equal(count_updated(&w), 2);
    world_done(&w);
}

static void the_rollout_pauses_and_continues_under_a_new_leader(void **state)
{
    struct world w;

    update_to_deaf_revision(&w, true, SECOND PORTS);
    watches(&w, "c", "web");
    advance(&w, 85000);
    assert_string_equal(knows(&w, "c", "web"), "b c (a unready)");
    assert_int_equal(newest(&w)->state, ROLLOUT_RUNNING);
    advance(&w, 10000);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    assert_non_null(strstr(newest(&w)->reason, "nothing listens"));
    leads(&w);
    opens_session(&w, "a");
    opens_session(&w, "b");
    opens_session(&w, "c");
    advance(&w, 20000);
    assert_int_equal(count_updated(&w), 1);
    serves(&w, ONE, true);
    advance(&w, 6000);
    assert_int_equal(count_updated(&w), 2);
    world_done(&w);
}

static void a_users_pause_stays(void **state)
{
    struct world w;

    update_to_deaf_revision(&w, true, SECOND PORTS);
    advance(&w, 95000);
    user_changes_rollout(&w, WEB, FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE);
    serves(&w, ONE, true);
    advance(&w, 20000);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    world_done(&w);
}

static void it_rolls_back_after_the_start_timeout(void **state)
{
    struct world w;

    update_to_deaf_revision(&w, true,
                            SECOND PORTS "UpdateOnFailure=rollback\n[Service]\nTimeoutStartSec=20\n");
    advance(&w, 19000);
    assert_false(newest(&w)->back);
    advance(&w, 2000);
    assert_true(newest(&w)->back);
    serves(&w, ONE, true);
    advance(&w, 6000);
    assert_int_equal(newest(&w)->state, ROLLOUT_DONE);
    world_done(&w);
}

static void a_drain_keeps_the_old_copy_until_a_new_one_serves(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, ONE, PLAIN "[X-Fleet]\n" PORTS, LAUNCHED);
    serves(&w, ONE, true);
    becomes(&w, "a", DRAINING);
    advance(&w, 2000);
    assert_string_equal(placed_on(&w, ONE), "b");
    serves(&w, ONE, false);
    advance(&w, 95000);
    assert_true(is_assigned(&w, "a", ONE));
    assert_string_equal(placed_on(&w, ONE), "c");
    lets_go(&w, "b", ONE);
    serves(&w, ONE, true);
    advance(&w, 5000);
    assert_false(is_assigned(&w, "a", ONE));
    world_done(&w);
}

static void ports_are_recorded_when_an_upgrade_ends(void **state)
{
    struct world w;

    three_machines(&w);
    w.hashes = true;
    user_submits(&w, ONE, PLAIN "[X-Fleet]\n" PORTS, LAUNCHED);
    serves(&w, ONE, true);
    advance(&w, 1000);
    assert_int_equal(registry_unit(w.registry, ONE)->served_ports, 0);
    raise_level(&w);
    advance(&w, 1000);
    assert_int_equal(registry_unit(w.registry, ONE)->served_ports, 1);
    world_done(&w);
}

static void closes_port(struct world *w, const char *unit)
{
    const char name[] = {placed_on(w, unit)[0], '\0'};
    struct item *item = item_of(machine_of(w, name), unit);

    item->serving = FLEET__SERVING__SERVING_STOPPED;
    item->serving_ports = 0;
    reports(w, name, unit, "active");
}

static enum rollout_state rollout_of(const struct world *w, const char *unit)
{
    return registry_newest_revision(registry_unit(w->registry, unit))->state;
}

static void a_port_that_the_predecessor_has_closed_delays_nothing(void **state)
{
    struct world w;

    begin(&w);
    user_applies(&w, WEB, FIRST PORTS);
    all_report(&w, "active");
    serves(&w, ONE, true);
    advance(&w, 6000);
    closes_port(&w, ONE);
    user_applies(&w, WEB, SECOND PORTS);
    reports(&w, "a", ONE, "activating");
    serves(&w, ONE, false);
    advance(&w, 6000);
    assert_int_equal(count_updated(&w), 2);
    world_done(&w);
}

static void a_renamed_unit_must_serve_its_ports(void **state)
{
    static const char text[] = FIRST "Announce=admin:81 80\n";
    Fleet__UnitChange old = FLEET__UNIT_CHANGE__INIT, new = old, *changes[] = {&old, &new};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    struct world w;

    begin(&w);
    user_submits(&w, "old.service", PLAIN "[X-Fleet]\n" PORTS, LAUNCHED);
    serves(&w, "old.service", true);
    old.name = "old.service";
    old.destroy = new.has_text = new.roll = true;
    new.name = WEB;
    new.text = (ProtobufCBinaryData){strlen(text), (uint8_t *)text};
    new.desired = LAUNCHED;
    new.file_replicas = 2;
    body.changes = changes;
    body.n_changes = 2;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    applies(&w, &command);
    assert_int_equal(registry_unit(w.registry, ONE)->served_ports, 2);
    lets_go(&w, "a", "old.service");
    serves(&w, ONE, false);
    advance(&w, 95000);
    assert_int_equal(newest(&w)->state, ROLLOUT_PAUSED);
    world_done(&w);
}

static void a_leaving_copy_is_last_among_those_that_do_not_serve(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, ONE, ON_A PORTS, LAUNCHED);
    user_submits(&w, "web@2.service", ON_B PORTS, LAUNCHED);
    closes_port(&w, ONE);
    closes_port(&w, "web@2.service");
    watches(&w, "c", "web");
    becomes(&w, "a", DRAINING);
    advance(&w, 500);
    assert_string_equal(knows(&w, "c", "web"), "b (a)");
    world_done(&w);
}

/* Replicas that wait for each other need the list of all instances before they serve. */
static void only_a_probe_makes_a_copy_unready(void **state)
{
    static const struct {
        bool a_serves, a_leaves, b_serves, b_leaves;
        const char *record;
    } rows[] = {
        {true, false, true, false, "a b"},
        {false, false, false, false, "a b"},
        {false, false, true, false, "b (a unready)"},
        {false, false, true, true, "b (a unready)"},
        {true, true, true, false, "b (a)"},
        {false, true, true, false, "b (a)"},
        {false, true, true, true, "b (a unready)"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct world w;

        begin(&w);
        user_submits(&w, ONE, ON_A PORTS, LAUNCHED);
        user_submits(&w, "web@2.service", ON_B PORTS, LAUNCHED);
        serves(&w, ONE, true);
        serves(&w, "web@2.service", true);
        serves(&w, ONE, rows[i].a_serves);
        serves(&w, "web@2.service", rows[i].b_serves);
        watches(&w, "c", "web");
        if (rows[i].a_leaves)
            becomes(&w, "a", DRAINING);
        if (rows[i].b_leaves)
            becomes(&w, "b", DRAINING);
        advance(&w, 500);
        assert_string_equal(knows(&w, "c", "web"), rows[i].record);
        world_done(&w);
    }
}

#define APP          "app.service"
#define BESIDE(unit) "[X-Fleet]\nUpdateWatchSec=1\nMachineOf=" unit "\n"

static void co_located_rollouts_continue_together(void **state)
{
    static const char side[] = "side@.service";
    struct world w;

    begin(&w);
    user_applies_both(&w, WEB, FIRST PORTS, side, FIRST BESIDE("web@%i.service"));
    all_report(&w, "active");
    serves(&w, ONE, true);
    advance(&w, 6000);
    user_applies_both(&w, WEB, SECOND PORTS, side, SECOND BESIDE("web@%i.service"));
    advance(&w, 500);
    serves(&w, ONE, false);
    all_report(&w, "active");
    advance(&w, 95000);
    assert_int_equal(rollout_of(&w, WEB), ROLLOUT_PAUSED);
    assert_int_equal(rollout_of(&w, side), ROLLOUT_PAUSED);
    serves(&w, ONE, true);
    for (int i = 0; i < 4; i++) {
        advance(&w, 6000);
        all_report(&w, "active");
    }
    assert_int_equal(rollout_of(&w, WEB), ROLLOUT_DONE);
    assert_int_equal(rollout_of(&w, side), ROLLOUT_DONE);
    world_done(&w);
}

#define POD          "shop-pod.service"
#define CONTAINER(n) "[Container]\nRootfs=/" n "\n[X-Fleet-Quadlet]\nFile=app.container\n" BESIDE(POD)

static void pod_serves_on_a(struct world *w)
{
    begin(w);
    gets_metadata(w, "a", "podman", "5.4.2");
    user_applies_both(w, POD, "[Pod]\n[X-Fleet-Quadlet]\nFile=shop.pod\nMember=" APP "\n[X-Fleet]\n" PORTS,
                      APP, CONTAINER("1"));
    all_report(w, "active");
    serves(w, POD, true);
    advance(w, 11000);
    assert_int_equal(rollout_of(w, APP), ROLLOUT_DONE);
}

static void a_container_must_serve_the_port_of_its_pod(void **state)
{
    static const char *const broken[] = {CONTAINER("2"), CONTAINER("3")};
    struct world w;

    pod_serves_on_a(&w);
    for (size_t i = 0; i < ARRAY_SIZE(broken); i++) {
        user_applies(&w, APP, broken[i]);
        prepares(&w, "a", APP, FLEET__PREPARATION_STATE__PREPARATION_DONE, "");
        advance(&w, 300);
        reports(&w, "a", APP, "activating");
        closes_port(&w, POD);
        reports(&w, "a", APP, "active");
        advance(&w, 95000);
        assert_int_equal(rollout_of(&w, APP), ROLLOUT_PAUSED);
    }
    serves(&w, POD, true);
    advance(&w, 5000);
    assert_int_equal(rollout_of(&w, APP), ROLLOUT_DONE);
    world_done(&w);
}

static void a_drain_remembers_where_a_pod_could_not_serve(void **state)
{
    struct world w;

    pod_serves_on_a(&w);
    gets_metadata(&w, "b", "podman", "5.4.2");
    becomes(&w, "a", DRAINING);
    advance(&w, 2000);
    assert_string_equal(placed_on(&w, APP), "b");
    serves(&w, POD, false);
    reports(&w, "b", APP, "active");
    advance(&w, 95000);
    world_forget(&w);
    item_of(machine_of(&w, "b"), APP)->run++; /* Any news of the container. */
    reports(&w, "b", APP, "active");
    advance(&w, 10000);
    assert_true(is_assigned(&w, "a", POD) && is_assigned(&w, "a", APP));
    assert_non_null(scheduler_avoids(w.scheduler, registry_unit(w.registry, APP), machine_of(&w, "b")->id));
    assert_int_equal(w.logs, 0);
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_port_takes_over_from_one_that_has_served),
        cmocka_unit_test(a_port_that_has_never_served_delays_nothing),
        cmocka_unit_test(the_rollout_pauses_and_continues_under_a_new_leader),
        cmocka_unit_test(a_users_pause_stays),
        cmocka_unit_test(it_rolls_back_after_the_start_timeout),
        cmocka_unit_test(a_drain_keeps_the_old_copy_until_a_new_one_serves),
        cmocka_unit_test(ports_are_recorded_when_an_upgrade_ends),
        cmocka_unit_test(a_port_that_the_predecessor_has_closed_delays_nothing),
        cmocka_unit_test(a_renamed_unit_must_serve_its_ports),
        cmocka_unit_test(only_a_probe_makes_a_copy_unready),
        cmocka_unit_test(a_leaving_copy_is_last_among_those_that_do_not_serve),
        cmocka_unit_test(co_located_rollouts_continue_together),
        cmocka_unit_test(a_container_must_serve_the_port_of_its_pod),
        cmocka_unit_test(a_drain_remembers_where_a_pod_could_not_serve),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
