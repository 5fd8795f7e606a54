/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's side of DynamicPort=yes: placement, records, and the variables of Needs=. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "tests/unit/support/rollout-world.h"

#define FIXED   ON_A "Announce=80\n"
#define DYNAMIC FIXED "DynamicPort=yes\n"
#define ONE     "web@1.service"

static void begin(struct world *w)
{
    three_machines(w);
    raise_level(w);
    w->hashes = true;
    user_submits(w, ONE, DYNAMIC, LAUNCHED);
}

static void reports_ports(struct world *w, const char *active, unsigned port, unsigned surge_port)
{
    struct item *item = item_of(machine_of(w, "a"), ONE);

    item->port = port;
    item->surge_port = surge_port;
    reports(w, "a", ONE, active);
}

/* 0: the service has no instance. */
static unsigned listed_port(const struct world *w)
{
    Fleet__ServiceRecord *record = scheduler_service(w->scheduler, "web");
    const unsigned port = record->n_instances > 0 ? record->instances[0]->ports[0]->port : 0;

    fleet__service_record__free_unpacked(record, NULL);
    return port;
}

static void the_announced_port_is_not_taken(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, "web@2.service", DYNAMIC, LAUNCHED);
    user_submits(&w, "fixed.service", FIXED, LAUNCHED);
    user_submits(&w, "web@3.service", DYNAMIC, LAUNCHED);
    user_submits(&w, "second.service", FIXED, LAUNCHED);
    assert_string_equal(placed_on(&w, "web@2.service"), "a");
    assert_string_equal(placed_on(&w, "fixed.service"), "a");
    assert_string_equal(placed_on(&w, "web@3.service"), "a");
    assert_string_equal(placed_on(&w, "second.service"), "");
    world_done(&w);
}

static void records_follow_the_report_and_the_surge_copy(void **state)
{
    struct world w;

    begin(&w);
    reports_ports(&w, "active", 20000, 0);
    assert_int_equal(listed_port(&w), 20000);
    reports_ports(&w, "deactivating", 20000, 20001);
    assert_int_equal(listed_port(&w), 20001);
    reports_ports(&w, "active", 20000, 0);
    assert_int_equal(listed_port(&w), 20000);
    world_done(&w);
}

/* The machine reports the new file as soon as it is written, and the old process's ports until the restart.
 */
static void a_process_keeps_its_port_until_it_gets_a_fixed_one(void **state)
{
    struct world w;

    begin(&w);
    reports_ports(&w, "active", 20000, 0);
    user_submits(&w, ONE, FIXED, LAUNCHED);
    reports_ports(&w, "active", 20000, 0);
    assert_int_equal(listed_port(&w), 20000);
    reports_ports(&w, "active", 0, 0);
    assert_int_equal(listed_port(&w), 80);
    world_done(&w);
}

static void a_new_leader_knows_the_ports(void **state)
{
    struct world w;

    begin(&w);
    for (unsigned port = 20000; port < 20002; port++) {
        reports_ports(&w, "active", port, 0);
        advance(&w, 1000);
        leads(&w);
        assert_int_equal(listed_port(&w), port);
        opens_session(&w, "a");
    }
    world_done(&w);
}

static void an_instance_that_has_stopped_serving_is_the_last_choice(void **state)
{
    struct world w;

    begin(&w);
    item_of(machine_of(&w, "a"), ONE)->serving = FLEET__SERVING__SERVING_STOPPED;
    reports_ports(&w, "active", 20000, 0);
    assert_int_equal(listed_port(&w), 20000);
    user_submits(&w, "web@2.service", FIXED, LAUNCHED);
    reports(&w, "a", "web@2.service", "active");
    assert_int_equal(listed_port(&w), 80);
    world_done(&w);
}

static void the_gate_rejects_invalid_ports(void **state)
{
    static const unsigned ports[][2] = {{22, 0}, {65536 + 20000, 0}, {20000, 22}, {0, 0}};
    struct world w;

    begin(&w);
    for (size_t i = 0; i < ARRAY_SIZE(ports); i++) {
        reports_ports(&w, "active", 20000, 0);
        reports_ports(&w, "active", ports[i][0], ports[i][1]);
        assert_int_equal(listed_port(&w), 0);
    }
    world_done(&w);
}

/* The gate and the host's ports of the first instance; "": the service has none. The caller owns the text. */
static char *describe_instance(const struct world *w, const char *service)
{
    Fleet__ServiceRecord *record = scheduler_service(w->scheduler, service);
    struct strbuf text = {0};

    if (record->n_instances > 0) {
        strbuf_addf(&text, "gate %u", record->instances[0]->gate);
        for (size_t i = 0; i < record->instances[0]->n_ports; i++)
            strbuf_addf(&text, " %u%s", record->instances[0]->ports[i]->port,
                        record->instances[0]->ports[i]->udp ? "/udp" : "");
    }
    fleet__service_record__free_unpacked(record, NULL);
    return strbuf_take(&text);
}

static void only_all_ports_lets_a_machine_add_unannounced_ones(void **state)
{
    static const struct {
        const char *options, *service;
        unsigned gate, exposed;
        const char *listed, *stored; /* By this leader, and by the next. */
    } cases[] = {
        {"AllPorts=yes\n", "web", 20000, 53, "gate 20000 20001/udp", "gate 20000"},
        {"AllPorts=yes\n", "web", 0, 53, "", ""},
        {"AllPorts=yes\n", "web", 22, 53, "", ""},
        {"AllPorts=yes\n", "web", 20000, 65536, "gate 20000", "gate 20000"},
        {"AllPorts=yes\nServiceAlias=www\n", "www", 20000, 53, "gate 20000 20001/udp", "gate 20000"},
        {"AllPorts=yes\nAnnounce=53/udp\n", "web", 20000, 53, "gate 20000 53/udp", "gate 20000 53/udp"},
        {"AllPorts=yes\nAnnounce=http:80\n", "http", 20000, 53, "gate 0 80", "gate 0 80"},
        {"Announce=80\n", "web", 20000, 53, "gate 0 80", "gate 0 80"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *options = xasprintf(ON_A "%s", cases[i].options), *listed = NULL,
                              *stored = NULL;
        struct item *item;
        struct world w;

        three_machines(&w);
        raise_level(&w);
        w.hashes = true;
        user_submits(&w, ONE, options, LAUNCHED);
        item = item_of(machine_of(&w, "a"), ONE);
        item->unannounced[0].key = PORT_KEY_EXPOSED + cases[i].exposed;
        item->unannounced[0].port = 20001;
        item->unannounced[1].key = PORT_KEY_GATE;
        item->unannounced[1].port = cases[i].gate;
        reports(&w, "a", ONE, "active");
        listed = describe_instance(&w, cases[i].service);
        assert_string_equal(listed, cases[i].listed);
        advance(&w, 1000);
        leads(&w);
        stored = describe_instance(&w, cases[i].service);
        assert_string_equal(stored, cases[i].stored);
        world_done(&w);
    }
}

static void a_container_has_its_gate_before_it_is_healthy(void **state)
{
    static const struct {
        const char *unit, *options, *active, *sub;
        unsigned gate;
    } cases[] = {
        {"web.service", "AllPorts=yes\n", "activating", "start", 20000},
        {ONE, "AllPorts=yes\n", "activating", "start", 20000},
        {"web.service", "AllPorts=yes\n", "activating", "auto-restart", 0},
        {"web.service", "AllPorts=yes\n", "failed", "failed", 0},
        {"web.service", "Announce=80\n", "activating", "start", 0},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *options = xasprintf(ON_A "%s", cases[i].options);
        Fleet__ServiceRecord *record;
        struct item *item;
        struct world w;

        three_machines(&w);
        raise_level(&w);
        w.hashes = true;
        user_submits(&w, cases[i].unit, options, LAUNCHED);
        item = item_of(machine_of(&w, "a"), cases[i].unit);
        item->unannounced[0].key = PORT_KEY_GATE;
        item->unannounced[0].port = 20000;
        reports_sub(&w, "a", cases[i].unit, cases[i].active, cases[i].sub);
        record = scheduler_service(w.scheduler, "web");
        assert_int_equal(record->n_instances, 0);
        assert_int_equal(record->n_starting > 0 ? record->starting[0]->gate : 0, cases[i].gate);
        fleet__service_record__free_unpacked(record, NULL);
        world_done(&w);
    }
}

static void a_report_does_not_change_a_fixed_port(void **state)
{
    struct world w;

    three_machines(&w);
    w.hashes = true;
    user_submits(&w, ONE, FIXED, LAUNCHED);
    reports_ports(&w, "active", 20000, 20001);
    assert_int_equal(listed_port(&w), 80);
    world_done(&w);
}

static void assert_variables(const struct world *w, const char *expected)
{
    _cleanup_(freep) char *text =
        scheduler_environment(w->scheduler, registry_unit(w->registry, "user.service")->requirements);

    assert_non_null(strstr(text, expected));
}

static void variables_name_an_instance_only_without_a_service_network(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, "user.service", ON_B "Needs=web\n", LAUNCHED);
    reports_ports(&w, "active", 20000, 0);
    assert_variables(&w, ".machine.fleet.internal\nWEB_SERVICE_PORT=20000\n");
    reports(&w, "b", "user.service", "active");
    world_forget(&w);
    reports_ports(&w, "active", 20002, 0);
    assert_int_equal(w.shares, 1);
    cluster_sets(&w, "service_network", "10.96.0.0/16");
    assert_variables(&w, "WEB_SERVICE_HOST=web.fleet.internal\nWEB_SERVICE_PORT=80\n");
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_announced_port_is_not_taken),
        cmocka_unit_test(records_follow_the_report_and_the_surge_copy),
        cmocka_unit_test(a_process_keeps_its_port_until_it_gets_a_fixed_one),
        cmocka_unit_test(a_new_leader_knows_the_ports),
        cmocka_unit_test(an_instance_that_has_stopped_serving_is_the_last_choice),
        cmocka_unit_test(the_gate_rejects_invalid_ports),
        cmocka_unit_test(only_all_ports_lets_a_machine_add_unannounced_ones),
        cmocka_unit_test(a_container_has_its_gate_before_it_is_healthy),
        cmocka_unit_test(a_report_does_not_change_a_fixed_port),
        cmocka_unit_test(variables_name_an_instance_only_without_a_service_network),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
