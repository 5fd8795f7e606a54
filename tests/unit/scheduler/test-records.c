/* SPDX-License-Identifier: Apache-2.0 */
/* A machine chooses its address and its host name. Records must not send clients to the wrong host for it. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world.h"

static void has_address(struct world *w, const char *name, const char *hostname, const char *address)
{
    Fleet__RegisterMachine body = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    _cleanup_(freep) char *port = xasprintf(strchr(address, ':') != NULL ? "[%s]:7390" : "%s:7390", address);

    body.machine_id = machine_of(w, name)->id;
    body.hostname = (char *)hostname;
    body.public_ip = (char *)address;
    body.cluster_address = port;
    body.server_id = 1 + (uint64_t)name[0];
    body.level = FEATURE_LEVEL;
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &body;
    applies(w, &command);
}

/* The name has one instance, with this address; "": with none. */
static void assert_leads_to(struct world *w, const char *name, const char *address)
{
    Fleet__ServiceRecord *record = scheduler_service(w->scheduler, name);

    assert_int_equal(record->n_instances, 1);
    assert_string_equal(record->instances[0]->n_addresses > 0 ? record->instances[0]->addresses[0] : "",
                        address);
    fleet__service_record__free_unpacked(record, NULL);
}

static void web_on_c(struct world *w, const char *a, const char *b)
{
    three_machines(w);
    raise_level(w);
    has_address(w, "a", "host-a", a);
    has_address(w, "b", "host-b", b);
    user_submits(w, "web.service", ON_C "Announce=80\n", LAUNCHED);
    reports(w, "c", "web.service", "active");
}

static void test_no_record_leads_clients_to_their_own_host(void **state)
{
    static const char *const wrong[] = {
        "127.0.0.1", "127.8.8.8",        "0.0.0.0", "169.254.7.7", "224.0.0.1", "255.255.255.255", "::1",
        "::",        "::ffff:127.0.0.1", "fe80::1", "ff02::1",     "localhost", "10.96.0.1"};
    static const char *const right[] = {"10.0.0.3", "192.0.2.3", "fd00::3", "2001:db8::3"};
    struct world w;

    web_on_c(&w, "10.0.0.1", "10.0.0.2");
    cluster_sets(&w, "service_network", "10.96.0.0/16");
    for (size_t i = 0; i < ARRAY_SIZE(wrong) + ARRAY_SIZE(right); i++) {
        const bool is_right = i >= ARRAY_SIZE(wrong);
        const char *address = is_right ? right[i - ARRAY_SIZE(wrong)] : wrong[i];

        has_address(&w, "c", "host-c", address);
        assert_leads_to(&w, "web", is_right ? address : "");
        assert_leads_to(&w, "host-c.machine", is_right ? address : "");
    }
    world_done(&w);
}

static void test_a_cluster_on_loopback_has_its_addresses(void **state)
{
    struct world w;

    web_on_c(&w, "127.0.0.1", "::1");
    has_address(&w, "c", "host-c", "127.0.0.3");
    assert_leads_to(&w, "web", "127.0.0.3");
    watches(&w, "a", "web");
    world_forget(&w);
    has_address(&w, "b", "host-b", "10.0.0.2");
    assert_leads_to(&w, "web", "");
    assert_int_equal(w.told, 1);
    world_done(&w);
}

static void test_a_machine_name_leads_to_one_machine(void **state)
{
    struct world w;

    web_on_c(&w, "10.0.0.1", "10.0.0.2");
    has_address(&w, "c", "HOST-A.example", "10.0.0.3");
    assert_leads_to(&w, "host-a.machine", "10.0.0.1");
    world_done(&w);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_no_record_leads_clients_to_their_own_host),
        cmocka_unit_test(test_a_cluster_on_loopback_has_its_addresses),
        cmocka_unit_test(test_a_machine_name_leads_to_one_machine),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
