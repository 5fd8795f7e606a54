/* SPDX-License-Identifier: Apache-2.0 */
/* What fleet-forward tells nft (forward/rules.h), and what it reads from packets. */
#include <config.h>

#include <arpa/inet.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "forward/packet.h"
#include "forward/port_rules.h"
#include "forward/refusals.h"
#include "forward/rules.h"

static struct network network_of(const char *text)
{
    struct network network;

    assert_int_equal(network_parse(text, &network, NULL), 0);
    return network;
}

static Fleet__ServicePort port_of(unsigned number, bool udp)
{
    Fleet__ServicePort port = FLEET__SERVICE_PORT__INIT;

    port.port = number;
    port.udp = udp;
    return port;
}

static void test_a_service(void **state)
{
    const struct network network = network_of("10.96.0.0/16");
    Fleet__ServicePort http = port_of(80, false), dns = port_of(53, true);
    Fleet__ServicePort *both[] = {&http, &dns}, *one[] = {&http};
    char *here[] = {"fd00::1", "10.0.0.1"}, *there[] = {"10.0.0.2"},
         *nowhere[] = {"no address; flush ruleset"};
    Fleet__ServiceInstance a = FLEET__SERVICE_INSTANCE__INIT, b = FLEET__SERVICE_INSTANCE__INIT,
                           c = FLEET__SERVICE_INSTANCE__INIT, *instances[] = {&a, &b, &c};
    Fleet__ServiceRecord record = FLEET__SERVICE_RECORD__INIT;
    _cleanup_(freep) char *rules = NULL, *idle = NULL, *strange = NULL;

    a.addresses = here;
    a.n_addresses = 2;
    a.ports = both;
    a.n_ports = 2;
    b.addresses = there;
    c.addresses = nowhere;
    b.n_addresses = c.n_addresses = 1;
    b.ports = c.ports = one;
    b.n_ports = c.n_ports = 1;
    record.address = "10.96.0.5";
    record.instances = instances;
    record.n_instances = 3;
    rules = rules_serve(&network, &record, "here");
    assert_string_equal(rules,
                        "add chain ip fleet service_0a600005; flush chain ip fleet service_0a600005; "
                        "add rule ip fleet service_0a600005 tcp dport 80 dnat to numgen random mod 2 map "
                        "{ 0 : 10.0.0.1 . 80, 1 : 10.0.0.2 . 80 }; "
                        "add rule ip fleet service_0a600005 udp dport 53 dnat to numgen random mod 1 map { 0 "
                        ": 10.0.0.1 . 53 }; "
                        "add rule ip fleet service_0a600005 meta l4proto tcp reject with tcp reset; "
                        "add rule ip fleet service_0a600005 reject; "
                        "add element ip fleet services { 10.96.0.5 : goto service_0a600005 }");
    record.n_instances = 0;
    idle = rules_serve(&network, &record, "here");
    assert_null(strstr(idle, "dnat"));
    record.address = "10.96.0.5 }; flush ruleset";
    strange = rules_serve(&network, &record, "here");
    assert_null(strange);
}

/* Two of three connections go to the two local instances, and other tables may translate those. */
static void test_local_instances_are_not_translated(void **state)
{
    const struct network network = network_of("10.96.0.0/16");
    Fleet__ServicePort ports[] = {port_of(81, false), port_of(82, false), port_of(83, false)}, *lists[3];
    char *addresses[] = {"10.0.0.1", "10.0.0.2", "10.0.0.1"};
    Fleet__ServiceInstance instances[3], *list[3];
    Fleet__ServiceRecord record = FLEET__SERVICE_RECORD__INIT;
    _cleanup_(freep) char *rules = NULL;

    for (size_t i = 0; i < 3; i++) {
        list[i] = &instances[i];
        lists[i] = &ports[i];
        ports[i].group = 1;
        fleet__service_instance__init(list[i]);
        list[i]->machine_id = i == 1 ? "there" : "here";
        list[i]->addresses = &addresses[i];
        list[i]->ports = &lists[i];
        list[i]->n_addresses = list[i]->n_ports = 1;
    }
    record.address = "10.96.0.5";
    record.instances = list;
    record.n_instances = 3;
    rules = rules_serve(&network, &record, "here");
    assert_non_null(strstr(rules, "tcp dport { 81, 82, 83 } numgen random mod 3 < 2 ip daddr set 10.0.0.1 "
                                  "tcp dport set numgen random mod 2 map { 0 : 81, 1 : 83 } accept; "
                                  "add rule ip fleet service_0a600005 tcp dport { 81, 82, 83 } "
                                  "dnat to numgen random mod 1 map { 0 : 10.0.0.2 . 82 }; "));

    /* nft would refuse "mod 3 < 3", and the service would keep its earlier rules. */
    list[1]->machine_id = "here";
    list[1]->addresses = &addresses[0];
    free(rules);
    rules = rules_serve(&network, &record, "here");
    assert_non_null(strstr(rules, "tcp dport { 81, 82, 83 } ip daddr set 10.0.0.1 tcp dport set "
                                  "numgen random mod 3 map { 0 : 81, 1 : 82, 2 : 83 } accept; "));
}

static void test_a_preferred_local_instance_gets_all_connections(void **state)
{
    const struct network network = network_of("10.96.0.0/16");
    Fleet__ServicePort port = port_of(80, false), *ports = &port;
    char *addresses[] = {"10.0.0.1", "10.0.0.2"}, *machines[] = {"one", "two"};
    Fleet__ServiceInstance instances[2], *list[2];
    Fleet__ServiceRecord record = FLEET__SERVICE_RECORD__INIT;
    _cleanup_(freep) char *with_instance = NULL, *without_instance = NULL;

    for (size_t i = 0; i < 2; i++) {
        list[i] = &instances[i];
        fleet__service_instance__init(list[i]);
        list[i]->machine_id = machines[i];
        list[i]->addresses = &addresses[i];
        list[i]->ports = &ports;
        list[i]->n_addresses = list[i]->n_ports = 1;
        list[i]->is_preferred_locally = true;
    }
    record.address = "10.96.0.5";
    record.instances = list;
    record.n_instances = 2;
    with_instance = rules_serve(&network, &record, "two");
    assert_non_null(strstr(with_instance, "tcp dport 80 ip daddr set 10.0.0.2 "));
    assert_null(strstr(with_instance, "10.0.0.1"));
    without_instance = rules_serve(&network, &record, "three");
    assert_non_null(strstr(without_instance, "mod 2 map { 0 : 10.0.0.1 . 80, 1 : 10.0.0.2 . 80 }"));
}

#define INSTANCES_MAX 200

/* The rules for instances at 10.0.0.1. Each row has the numbers of an instance's ports in the groups 1 and 2;
 * 0: it has no such port. An inactive unit announces port 79 in group 1. An older leader tells neither. */
static char *rules_for(unsigned rows[][2], size_t count, bool older_leader)
{
    const struct network network = network_of("10.96.0.0/16");
    Fleet__ServicePort ports[INSTANCES_MAX][2], *lists[INSTANCES_MAX][2];
    Fleet__ServicePort inactive = port_of(79, false), *announced = &inactive;
    Fleet__ServiceInstance instances[INSTANCES_MAX], *list[INSTANCES_MAX];
    Fleet__ServiceRecord record = FLEET__SERVICE_RECORD__INIT;
    char *address = "10.0.0.1";

    for (size_t i = 0; i < count; i++) {
        list[i] = &instances[i];
        fleet__service_instance__init(list[i]);
        list[i]->addresses = &address;
        list[i]->n_addresses = 1;
        list[i]->ports = lists[i];
        for (unsigned j = 0; j < 2; j++) {
            ports[i][j] = port_of(rows[i][j], false);
            ports[i][j].group = older_leader ? 0 : j + 1;
            if (rows[i][j] != 0)
                lists[i][list[i]->n_ports++] = &ports[i][j];
        }
    }
    inactive.group = 1;
    record.announced = &announced;
    record.n_announced = !older_leader;
    record.address = "10.96.0.5";
    record.instances = list;
    record.n_instances = count;
    return rules_serve(&network, &record, "here");
}

#define TO_ONE(a)    " dnat to numgen random mod 1 map { 0 : 10.0.0.1 . " #a " }"
#define TO_TWO(a, b) " dnat to numgen random mod 2 map { 0 : 10.0.0.1 . " #a ", 1 : 10.0.0.1 . " #b " }"

static void test_a_port_for_each_instance(void **state)
{
    static struct {
        unsigned rows[2][2];
        bool older_leader;
        const char *rule;
    } table[] = {
        {{{81, 91}, {82, 92}}, false, "dport { 79, 81, 82 }" TO_TWO(81, 82)},
        {{{81, 91}, {82, 92}}, false, "dport { 91, 92 }" TO_TWO(91, 92)},
        {{{81, 91}, {82, 92}}, true, "dport 81" TO_ONE(81)},
        /* A unit of another group counts at its own number only. */
        {{{81, 0}, {0, 79}}, false, "dport 79" TO_TWO(81, 79)},
        {{{81, 0}, {0, 79}}, false, "dport 81" TO_ONE(81)},
        /* One number serves two purposes. */
        {{{81, 82}, {82, 83}}, false, "dport 82" TO_TWO(82, 82)},
        {{{81, 82}, {82, 83}}, false, "dport 83" TO_TWO(82, 83)},
    };

    for (size_t i = 0; i < sizeof table / sizeof *table; i++) {
        _cleanup_(freep) char *rules = rules_for(table[i].rows, 2, table[i].older_leader);

        if (strstr(rules, table[i].rule) == NULL)
            fail_msg("row %zu: %s", i, rules);
    }
}

static void test_each_instance_is_listed_once(void **state)
{
    unsigned rows[INSTANCES_MAX][2] = {0}, targets = 0;
    _cleanup_(freep) char *rules = NULL;

    for (unsigned i = 0; i < INSTANCES_MAX; i++)
        rows[i][0] = 8000 + i;
    rules = rules_for(rows, INSTANCES_MAX, false);
    for (const char *at = rules; (at = strstr(at, "10.0.0.1")) != NULL; at++)
        targets++;
    assert_int_equal(targets, INSTANCES_MAX);
    assert_non_null(strstr(rules, "mod 200 "));
}

static void test_served_addresses_are_found_again(void **state)
{
    const struct network network = network_of("10.96.0.0/16");
    const char *at =
        "table ip fleet {\n\tmap services {\n\t\ttype ipv4_addr : verdict\n"
        "\t\telements = { 10.96.0.5 : goto service_0a600005,\n"
        "\t\t\t     10.96.1.7 : goto service_0a600107, 10.97.0.1 : goto service_0a610001 }\n\t}\n}\n";
    struct strlist found = {0};
    char *address;

    while ((address = rules_next_served(&network, &at)) != NULL)
        strlist_take(&found, address);
    assert_int_equal(found.count, 2);
    assert_string_equal(found.items[0], "10.96.0.5");
    assert_string_equal(found.items[1], "10.96.1.7");
    strlist_done(&found);
}

static void test_targets_of_packets(void **state)
{
    uint8_t packet[40] = {0x45};
    char target[INET6_ADDRSTRLEN];

    memcpy(packet + 16, (uint8_t[]){10, 96, 0, 5}, 4);
    assert_true(packet_target(packet, 20, target));
    assert_string_equal(target, "10.96.0.5");
    assert_false(packet_target(packet, 19, target));
    packet[0] = 0x60;
    packet[24] = 0xfd;
    packet[39] = 5;
    assert_true(packet_target(packet, 40, target));
    assert_string_equal(target, "fd00::5");
    assert_false(packet_target(packet, 39, target));
    packet[0] = 0;
    assert_false(packet_target(packet, 40, target));
}

static void test_only_named_bridges_reach_private_ports(void **state)
{
    const struct network network = network_of("10.96.0.0/16");
    char *names[] = {"shop0", "*", "a\"b", "a-name-that-is-too-long"};
    _cleanup_(freep) char *table = rules_begin(&network),
                          *set = rules_set_bridges(
                              &network, &(struct strlist){.items = names, .count = ARRAY_SIZE(names)});

    assert_non_null(strstr(table,
                           "flush chain ip fleet private; add rule ip fleet private meta iif 0 return; "
                           "add rule ip fleet private iifname \"podman*\" return; "
                           "add rule ip fleet private iifname @bridges return; "
                           "add rule ip fleet private drop; "));
    assert_string_equal(set, "flush set ip fleet bridges; add element ip fleet bridges { \"shop0\" }");
}

static void test_private_ports_change_by_their_difference(void **state)
{
    _cleanup_(strlist_done) struct strlist old = {0}, new = {0};
    _cleanup_(freep) char *rules = NULL;

    strlist_add_split(&old, "host=tcp/80 host=udp/53 machine=10.0.0.1 machine=10.0.0.2", ' ');
    strlist_add_split(
        &new,
        "bridge=shop0 checked host=tcp/80 machine=10.0.0.1 machine=fd00::3 "
        "bridge=* bridge=a\"b host=tcp/ host=tcp/65536 host=sctp/1 host=tcp/1;x machine=0.0.0.0/0",
        ' ');
    strlist_sort(&new);
    rules = port_rules_change(&old, &new);
    assert_string_equal(rules, "delete element inet fleet_ports host_ports { udp . 53 }; "
                               "delete element inet fleet_ports machines4 { 10.0.0.2 }; "
                               "add element inet fleet_ports bridges { \"shop0\" }; "
                               "add element inet fleet_ports machines6 { fd00::3 }; ");
}

static void test_entries_of_restricted_containers(void **state)
{
    static const char *const cases[][2] = {
        {"need=podmanRa/10.96.0.7", "needs { \"podmanRa\" . 10.96.0.7 }"},
        {"dns=podmanRa/10.0.0.1", "own_resolvers { \"podmanRa\" . 10.0.0.1 }"},
        {"own=podmanRa/tcp/8080", "own_ports { \"podmanRa\" . tcp . 8080 }"},
        {"resolver=10.0.0.53", "resolvers { 10.0.0.53 }"},
        {"proxy=10.96.0.8", "proxies { 10.96.0.8 }"},
        {"uplink=br0", "uplinks { \"br0\" }"},
        {"machine=other:10.0.0.9", "other_ips { 10.0.0.9 }"},
        {"machine=services:10.96.0.0/16", "services { 10.96.0.0/16 }"},
        {"machine=services:fd00::/64"},
        {"machine=other:0.0.0.0/0"},
        {"need=podmanRa"},
        {"need=podmanR*/10.96.0.7"},
        {"need=podmanRa/10.96.0.0/16"},
        {"need=podmanRa/fd00::7"},
        {"resolver=127.0.0.53"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(strlist_done) struct strlist entries = {0};
        _cleanup_(freep) char *rules = NULL,
                              *expected = cases[i][1] != NULL
                                              ? xasprintf("add element inet fleet_ports %s; ", cases[i][1])
                                              : NULL;

        strlist_add(&entries, cases[i][0]);
        rules = port_rules_change(&(struct strlist){0}, &entries);
        assert_string_equal(rules, expected ?: "");
    }
}

static void test_only_restrictions_add_their_hooks(void **state)
{
    static const char *const in_order[] = {"@needs accept",
                                           "ipv6 reject",
                                           "jump resolve",
                                           "@services goto refuse",
                                           "@machines4 goto to_machine",
                                           "hook prerouting",
                                           "type nat"};
    _cleanup_(strlist_done) struct strlist entries = {0};
    _cleanup_(freep) char *without = NULL, *with = NULL;
    const char *at;

    strlist_add(&entries, "host=tcp/80");
    without = port_rules_install(&entries, true);
    strlist_add(&entries, "restricted=podmanRa");
    at = with = port_rules_install(&entries, true);
    for (size_t i = 0; i < ARRAY_SIZE(in_order); i++) {
        assert_null(strstr(without, in_order[i]));
        at = strstr(at ?: "", in_order[i]);
        assert_non_null(at);
    }
}

static void test_a_starting_gate_serves_only_without_an_active_instance(void **state)
{
    const struct network network = network_of("10.96.0.0/16");
    char *first = "10.0.0.1", *second = "10.0.0.2";
    Fleet__ServiceInstance active = FLEET__SERVICE_INSTANCE__INIT, starting = FLEET__SERVICE_INSTANCE__INIT;
    Fleet__ServiceRecord record = FLEET__SERVICE_RECORD__INIT;

    active.addresses = &first;
    starting.addresses = &second;
    active.n_addresses = starting.n_addresses = 1;
    active.gate = starting.gate = 20000;
    record.address = "10.96.0.5";
    record.instances = (Fleet__ServiceInstance *[]){&active};
    record.starting = (Fleet__ServiceInstance *[]){&starting};
    record.n_starting = 1;
    for (record.n_instances = 0; record.n_instances <= 1; record.n_instances++) {
        _cleanup_(freep) char *rules = rules_serve(&network, &record, "here");

        assert_non_null(strstr(rules, "== syn jump private"));
        assert_int_equal(strstr(rules, "10.0.0.2 . 20000") != NULL, record.n_instances == 0);
    }
}

static void test_other_tcp_ports_lead_to_the_gates(void **state)
{
    static const char *const in_order[] = {
        "tcp dport 80 dnat to numgen random mod 1 map { 0 : 10.0.0.1 . 80 }", "== syn tcp window set ",
        "== syn jump private", "== syn dnat to numgen random mod 1 map { 0 : 10.0.0.2 . 20000 }",
        "reject with tcp reset"};
    const struct network network = network_of("10.96.0.0/16");
    Fleet__ServicePort http = port_of(80, false), *ports[] = {&http};
    char *first = "10.0.0.1", *second = "10.0.0.2";
    Fleet__ServiceInstance a = FLEET__SERVICE_INSTANCE__INIT, b = FLEET__SERVICE_INSTANCE__INIT,
                           *instances[] = {&a, &b};
    Fleet__ServiceRecord record = FLEET__SERVICE_RECORD__INIT;
    _cleanup_(freep) char *rules = NULL;
    const char *at;

    a.addresses = &first;
    b.addresses = &second;
    a.n_addresses = b.n_addresses = a.n_ports = 1;
    a.ports = ports;
    b.gate = 20000;
    record.address = "10.96.0.5";
    record.instances = instances;
    record.n_instances = 2;
    at = rules = rules_serve(&network, &record, "here");
    for (size_t i = 0; i < ARRAY_SIZE(in_order); i++) {
        at = strstr(at ?: "", in_order[i]);
        assert_non_null(at);
    }
}

static void test_a_gate_follows_its_container(void **state)
{
    _cleanup_(strlist_done) struct strlist old = {0}, new = {0}, none = {0};
    _cleanup_(freep) char *change = NULL, *with = NULL, *without = NULL;

    strlist_add_split(&old, "gate=20000 through=20000/10.89.0.2", ' ');
    strlist_add_split(
        &new, "gate=0 gate=20000 through=1/127.0.0.1 through=20000/10.89.0.3 through=x/10.89.0.4", ' ');
    change = port_rules_change(&old, &new);
    assert_string_equal(change, "delete element inet fleet_ports through { 20000 : 10.89.0.2 }; "
                                "add element inet fleet_ports through { 20000 : 10.89.0.3 }; ");
    strlist_add(&none, "host=tcp/80");
    with = port_rules_install(&old, true);
    without = port_rules_install(&none, true);
    assert_non_null(strstr(with, "type nat hook"));
    assert_null(strstr(without, "type nat hook"));
}

static void test_ports_of_packets(void **state)
{
    uint8_t packet[28] = {0x45, [9] = IPPROTO_UDP, [23] = 53, [26] = 1};
    bool is_udp = false;

    assert_int_equal(packet_port(packet, 24, &is_udp), 53);
    assert_true(is_udp);
    packet[0] = 0x46; /* With options. */
    assert_int_equal(packet_port(packet, 28, &is_udp), 256);
    assert_int_equal(packet_port(packet, 27, &is_udp), 0);
    packet[9] = IPPROTO_ICMP;
    assert_int_equal(packet_port(packet, 28, &is_udp), 0);
}

static void test_the_latest_refusals_are_kept(void **state)
{
    static const struct {
        uint64_t now_ms;
        const char *bridge, *target, *text;
    } steps[] = {
        {1, "a", "1", "a 1\n"},
        {2, "a", "2", "a 1 2\n"},
        {3, "a", "1", "a 1 2\n"},
        {4, "gone", "1", "a 1 2\n"},
        {5, "a", "3", "a 1 2 3\n"},
        {6, "a", "4", "a 1 2 3 4\n"},
        {7, "a", "5", "a 1 5 3 4\n"},
        {REFUSALS_KEEP_MS + 6, "b", "1", "a 5\nb 1\n"},
        {REFUSALS_KEEP_MS + 7, "b", "1", "b 1\n"},
    };
    _cleanup_(refusals_done) struct refusals refusals = {0};
    _cleanup_(strlist_done) struct strlist entries = {0};

    strlist_add_split(&entries, "restricted=a restricted=b", ' ');
    for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
        _cleanup_(freep) char *text = NULL;

        refusals_note(&refusals, steps[i].bridge, steps[i].target, steps[i].now_ms);
        text = refusals_review(&refusals, &entries, steps[i].now_ms);
        assert_string_equal(text, steps[i].text);
    }
}

static void test_a_new_need_ends_the_refusals_of_its_bridge(void **state)
{
    _cleanup_(refusals_done) struct refusals refusals = {0};
    _cleanup_(strlist_done) struct strlist old = {0}, new = {0};
    _cleanup_(freep) char *text = NULL;

    strlist_add_split(&old, "need=b/1 need=b/2 restricted=a restricted=b", ' ');
    strlist_add_split(&new, "need=a/1 need=b/1 restricted=a restricted=b", ' ');
    refusals_note(&refusals, "a", "3", 1);
    refusals_note(&refusals, "b", "3", 1);
    refusals_forget_outdated(&refusals, &old, &new);
    text = refusals_review(&refusals, &new, 2);
    assert_string_equal(text, "b 3\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_service),
        cmocka_unit_test(test_local_instances_are_not_translated),
        cmocka_unit_test(test_a_preferred_local_instance_gets_all_connections),
        cmocka_unit_test(test_a_port_for_each_instance),
        cmocka_unit_test(test_each_instance_is_listed_once),
        cmocka_unit_test(test_served_addresses_are_found_again),
        cmocka_unit_test(test_targets_of_packets),
        cmocka_unit_test(test_only_named_bridges_reach_private_ports),
        cmocka_unit_test(test_private_ports_change_by_their_difference),
        cmocka_unit_test(test_entries_of_restricted_containers),
        cmocka_unit_test(test_only_restrictions_add_their_hooks),
        cmocka_unit_test(test_a_starting_gate_serves_only_without_an_active_instance),
        cmocka_unit_test(test_other_tcp_ports_lead_to_the_gates),
        cmocka_unit_test(test_a_gate_follows_its_container),
        cmocka_unit_test(test_ports_of_packets),
        cmocka_unit_test(test_the_latest_refusals_are_kept),
        cmocka_unit_test(test_a_new_need_ends_the_refusals_of_its_bridge),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
