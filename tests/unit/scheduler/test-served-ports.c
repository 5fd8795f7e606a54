/* SPDX-License-Identifier: Apache-2.0 */
/* A copy is healthy only if it serves the ports that have served before. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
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

static void update_to_deaf_revision(struct world *w, bool has_served, const char *text)
{
    three_machines(w);
    raise_level(w);
    w->hashes = true;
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
    assert_string_equal(knows(&w, "c", "web"), "b c (a)");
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

    three_machines(&w);
    raise_level(&w);
    w.hashes = true;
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
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
