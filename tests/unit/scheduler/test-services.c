/* SPDX-License-Identifier: Apache-2.0 */
/* What machines get to know of services (fleetd/scheduler/discovery/services.h), and in which order units
 * start and stop that need each other (fleetd/scheduler/discovery/needs.h). */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/discovery/needs.h"
#include "fleetd/scheduler/discovery/withdrawal.h"
#include "raftstore/registry/addresses.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world-parts.h"

#define SITE      PLAIN "[X-Fleet]\nAnnounce=80\n"
#define SITE_ON_A SITE "MachineID=aaaaaaaa\n"
#define SITE_ON_B SITE "MachineID=bbbbbbbb\n"

static void assert_knows(struct world *w, const char *machine, const char *service, const char *expected)
{
    assert_string_equal(knows(w, machine, service), expected);
}

/* web@1 is active on "a", and web@2 on "b". "c" watches the name. */
static void two_instances(struct world *w)
{
    three_machines(w);
    user_submits(w, "web@1.service", SITE_ON_A, LAUNCHED);
    user_submits(w, "web@2.service", SITE_ON_B, LAUNCHED);
    reports(w, "a", "web@1.service", "active");
    reports(w, "b", "web@2.service", "active");
    watches(w, "c", "web");
}

static void test_a_record_follows_the_states(void **state)
{
    struct world w;

    three_machines(&w);
    watches(&w, "c", "web");
    assert_knows(&w, "c", "web", "none");
    user_submits(&w, "web@1.service", SITE_ON_A, LAUNCHED);
    assert_knows(&w, "c", "web", " [a]"); /* The process may run before the first report arrives. */
    reports(&w, "a", "web@1.service", "activating");
    assert_knows(&w, "c", "web", " [a]");
    reports(&w, "a", "web@1.service", "active");
    assert_knows(&w, "c", "web", "a");
    reports(&w, "a", "web@1.service", "deactivating");
    assert_knows(&w, "c", "web", "");
    user_destroys(&w, "web@1.service");
    assert_knows(&w, "c", "web", "none");
    assert_knows(&w, "a", "web", "?"); /* It does not watch the name. */
    world_done(&w);
}

static void test_an_instance_has_its_own_name_while_it_starts(void **state)
{
    struct world w;

    two_instances(&w);
    reports(&w, "b", "web@2.service", "activating"); /* Restart= */
    assert_knows(&w, "c", "web", "a [b]");
    reports(&w, "b", "web@2.service", "failed");
    assert_knows(&w, "c", "web", "a");
    user_stops(&w, "web@2.service");
    assert_knows(&w, "c", "web", "a");
    lets_go(&w, "b", "web@2.service");
    user_starts(&w, "web@2.service");
    assert_knows(&w, "c", "web", "a [b]");
    user_submits(&w, "web.service", SITE_ON_A, LAUNCHED); /* It has no name of its own. */
    assert_knows(&w, "c", "web", "a [b]");
    world_done(&w);
}

/* Clients hear that an instance is about to go before it is stopped. */
static void test_an_instance_is_withdrawn_before_it_stops(void **state)
{
    struct world w;

    two_instances(&w);
    user_stops(&w, "web@1.service");
    assert_knows(&w, "c", "web", "b (a)");
    assert_true(is_assigned(&w, "a", "web@1.service"));
    advance(&w, WITHDRAWAL_MS);
    assert_false(is_assigned(&w, "a", "web@1.service"));
    assert_knows(&w, "c", "web", "b");
    user_stops(&w, "web@2.service"); /* Nobody could take over. */
    assert_false(is_assigned(&w, "b", "web@2.service"));
    world_done(&w);
}

static void test_a_withdrawn_instance_may_stay(void **state)
{
    struct world w;

    two_instances(&w);
    user_stops(&w, "web@1.service");
    user_starts(&w, "web@1.service");
    advance(&w, WITHDRAWAL_MS);
    reports(&w, "a", "web@1.service", "active");
    assert_true(is_assigned(&w, "a", "web@1.service"));
    assert_knows(&w, "c", "web", "a b");
    world_done(&w);
}

/* Nobody has asked for the name: a stop costs no time. */
static void test_an_unknown_service_stops_at_once(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "web@1.service", SITE_ON_A, LAUNCHED);
    user_submits(&w, "web@2.service", SITE_ON_B, LAUNCHED);
    reports(&w, "a", "web@1.service", "active");
    reports(&w, "b", "web@2.service", "active");
    user_stops(&w, "web@1.service");
    assert_false(is_assigned(&w, "a", "web@1.service"));
    world_done(&w);
}

#define POD_ON(id)                                                                         \
    "[Pod]\n[X-Fleet-Quadlet]\nFile=web@.pod\nMember=app@.service\nMember=init@.service\n" \
    "[X-Fleet]\nAnnounce=80\nMachineID=" id "\n"
#define MEMBER(name)                                       \
    "[Container]\nRootfs=/\n[X-Fleet-Quadlet]\nFile=" name \
    "@.container\n[X-Fleet]\nMachineOf=web@%i.service\n"

static void test_a_pod_serves_only_with_its_containers(void **state)
{
    struct world w;

    three_machines(&w);
    raise_level(&w);
    gets_metadata(&w, "a", "podman", "5.4.2");
    watches(&w, "c", "web");
    user_submits(&w, "web@2.service", SITE_ON_B, LAUNCHED);
    reports(&w, "b", "web@2.service", "active");
    user_submits(&w, "web@1.service", POD_ON("aaaaaaaa"), LAUNCHED);
    user_submits(&w, "app@1.service", MEMBER("app"), LAUNCHED);
    user_submits(&w, "init@1.service", MEMBER("init") "[Service]\nType=oneshot\n", LAUNCHED);
    reports(&w, "a", "web@1.service", "active");
    reports(&w, "a", "init@1.service", "inactive");
    assert_knows(&w, "c", "web", "b [a]");
    reports(&w, "a", "app@1.service", "active");
    assert_knows(&w, "c", "web", "b a");
    reports(&w, "a", "app@1.service", "activating"); /* Restart= */
    assert_knows(&w, "c", "web", "b [a]");
    reports(&w, "a", "app@1.service", "active");

    user_stops(&w, "app@1.service");
    assert_knows(&w, "c", "web", "b (a)");
    assert_true(is_assigned(&w, "a", "app@1.service"));
    advance(&w, WITHDRAWAL_MS);
    assert_knows(&w, "c", "web", "b [a]");
    user_destroys(&w, "app@1.service");
    assert_knows(&w, "c", "web", "b a");
    world_done(&w);
}

/* What the registry has for the service; "": no address. */
static const char *address_of(const struct world *w, const char *service)
{
    const char *address = registry_service_address(w->registry, service);

    return address != NULL ? address : "";
}

static void test_a_service_keeps_its_address(void **state)
{
    _cleanup_(freep) char *web = NULL;
    struct world w;

    two_instances(&w);
    raise_level(&w);
    assert_string_equal(address_of(&w, "web"), "");
    cluster_sets(&w, "service_network", "10.96.0.0/24");
    web = xstrdup(address_of(&w, "web"));
    assert_true(str_has_prefix(web, "10.96.0."));
    user_submits(&w, "db.service", PLAIN "[X-Fleet]\nAnnounce=5432\n", LAUNCHED);
    assert_true(str_has_prefix(address_of(&w, "db"), "10.96.0."));
    assert_string_not_equal(address_of(&w, "db"), web);

    watches(&w, "a", web); /* Somebody has connected to it there. */
    assert_knows(&w, "a", web, "a b");
    reports(&w, "b", "web@2.service", "deactivating");
    assert_knows(&w, "a", web, "a");
    leads(&w);
    assert_string_equal(address_of(&w, "web"), web);

    user_destroys(&w, "web@1.service");
    assert_string_equal(address_of(&w, "web"), web); /* web@2 announces it, too. */
    user_destroys(&w, "web@2.service");
    assert_string_equal(address_of(&w, "web"), "");
    user_submits(&w, "web.service", SITE, LAUNCHED);
    assert_string_equal(address_of(&w, "web"), web);
    cluster_sets(&w, "service_network", "10.97.0.0/16");
    assert_true(str_has_prefix(address_of(&w, "web"), "10.97."));
    cluster_sets(&w, "service_network", NULL);
    assert_string_equal(address_of(&w, "web"), "");
    world_done(&w);
}

/* More services than addresses: some have none, until another one gives its address back. */
static void test_a_small_network_is_used_up(void **state)
{
    struct strlist addresses = {0};
    struct world w;

    three_machines(&w);
    raise_level(&w);
    cluster_sets(&w, "service_network", "10.96.0.0/28");
    for (unsigned i = 0; i < 16; i++) {
        _cleanup_(freep) char *unit = xasprintf("s%u.service", i), *service = xasprintf("s%u", i);

        user_submits(&w, unit, SITE, LAUNCHED);
        if (*address_of(&w, service) != '\0') {
            assert_false(strlist_has(&addresses, address_of(&w, service)));
            strlist_add(&addresses, address_of(&w, service));
        }
    }
    assert_int_equal(addresses.count, 14); /* Without the first and the last one of the network. */
    assert_string_equal(address_of(&w, "s15"), "");
    user_destroys(&w, "s0.service");
    assert_string_not_equal(address_of(&w, "s14"), "");
    strlist_done(&addresses);
    world_done(&w);
}

static void test_a_lost_machine_has_no_instances(void **state)
{
    struct world w;

    two_instances(&w);
    assert_knows(&w, "c", "web", "a b");
    falls_silent(&w, "a");
    advance(&w, TTL_MS / 2);
    assert_knows(&w, "c", "web", "a b");
    advance(&w, TTL_MS);
    assert_int_equal(state_of(&w, "a"), MACHINE_LOST);
    assert_knows(&w, "c", "web", "b");
    world_done(&w);
}

static void test_a_drained_machine_comes_last(void **state)
{
    struct world w;

    two_instances(&w);
    becomes(&w, "a", DRAINING);
    assert_knows(&w, "c", "web", "b (a)");
    becomes(&w, "b", DRAINING); /* Better those than none. */
    assert_knows(&w, "c", "web", "a b");
    becomes(&w, "a", ACTIVE);
    assert_knows(&w, "c", "web", "a (b)");
    world_done(&w);
}

static void test_only_changes_are_sent(void **state)
{
    struct world w;

    two_instances(&w);
    user_starts(&w, "other.service");
    world_forget(&w);
    reports(&w, placed_on(&w, "other.service"), "other.service", "active");
    reports_sub(&w, "a", "web@1.service", "active", "exited");
    assert_int_equal(w.told, 0);
    reports(&w, "a", "web@1.service", "failed");
    assert_int_equal(w.told, 1);
    session_ends(&w, "c");
    reports(&w, "a", "web@1.service", "active");
    assert_int_equal(w.told, 1);
    world_done(&w);
}

/* A new leader does not take back what it does not know yet. */
static void test_a_new_leader_waits_for_the_machines(void **state)
{
    struct world w;

    two_instances(&w);
    leads(&w);
    opens_session(&w, "c");
    watches(&w, "c", "web");
    world_forget(&w);
    opens_session(&w, "a");
    assert_int_equal(w.told, 0);
    opens_session(&w, "b");
    assert_int_equal(w.told, 1);
    assert_knows(&w, "c", "web", "a b");
    world_done(&w);
}

/* Each name of a port is a service, too: of all units that announce such a port. */
static void test_ports_have_names(void **state)
{
    struct world w;

    three_machines(&w);
    watches(&w, "c", "redis");
    user_submits(&w, "cache.service", PLAIN "[X-Fleet]\nAnnounce=redis:6379\nMachineID=aaaaaaaa\n", LAUNCHED);
    user_submits(&w, "redis.service", PLAIN "[X-Fleet]\nAnnounce=redis:6379\nMachineID=bbbbbbbb\n", LAUNCHED);
    assert_knows(&w, "c", "redis", "");
    reports(&w, "a", "cache.service", "active");
    assert_knows(&w, "c", "redis", "a");
    reports(&w, "b", "redis.service", "active");
    assert_knows(&w, "c", "redis", "a b"); /* Its own name is the same, and it is there once. */
    watches(&w, "c", "cache");
    assert_knows(&w, "c", "cache", "a");
    user_submits(&w, "cache.service", PLAIN "[X-Fleet]\nAnnounce=6379\nMachineID=aaaaaaaa\n", LAUNCHED);
    assert_knows(&w, "c", "redis", "b");
    assert_knows(&w, "c", "cache", "a");
    world_done(&w);
}

static void test_machines_have_names(void **state)
{
    struct world w;

    three_machines(&w);
    watches(&w, "c", "host-a.machine");
    watches(&w, "c", "x.machine");
    assert_knows(&w, "c", "host-a.machine", "a");
    assert_knows(&w, "c", "x.machine", "none");
    is_removed(&w, "a");
    assert_knows(&w, "c", "host-a.machine", "none");
    world_done(&w);
}

/* ---- Needs= ---- */

#define DB   PLAIN "[X-Fleet]\nAnnounce=5432 admin:5433\nMachineID=aaaaaaaa\n"
#define SHOP PLAIN "[X-Fleet]\nNeeds=db\nMachineID=bbbbbbbb\n"

/* The shop runs on "b", and its database on "a". */
static void shop_and_db(struct world *w)
{
    three_machines(w);
    user_submits(w, "db.service", DB, LAUNCHED);
    reports(w, "a", "db.service", "active");
    user_submits(w, "shop.service", SHOP, LAUNCHED);
    reports(w, "b", "shop.service", "active");
}

static void test_a_unit_waits_for_what_it_needs(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "shop.service", SHOP, LAUNCHED);
    assert_string_equal(placed_on(&w, "shop.service"), "b");
    assert_false(is_assigned(&w, "b", "shop.service"));
    assert_string_equal(outcome_of(&w, "shop.service"), "waiting");
    assert_string_equal(reason_of(&w, "shop.service"),
                        "waiting for service db (Needs=): no unit announces it (Announce=)");
    user_submits(&w, "db.service", DB, LAUNCHED);
    reports(&w, "a", "db.service", "activating");
    advance(&w, 10 * NEEDS_MOVE_MS);
    assert_false(is_assigned(&w, "b", "shop.service"));
    assert_string_equal(reason_of(&w, "shop.service"),
                        "waiting for service db (Needs=): db.service is not active");
    reports(&w, "a", "db.service", "active");
    assert_true(is_assigned(&w, "b", "shop.service"));
    reports(&w, "b", "shop.service", "active");
    reports(&w, "a", "db.service", "failed");
    assert_true(is_assigned(&w, "b", "shop.service"));
    world_done(&w);
}

/* What is only loaded waits for nothing, until it is started. */
static void test_a_loaded_unit_does_not_wait(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "shop.service", SHOP, LOADED);
    assert_true(is_assigned(&w, "b", "shop.service"));
    world_forget(&w);
    user_starts(&w, "shop.service");
    assert_int_equal(w.shares, 0);
    user_submits(&w, "db.service", DB, LAUNCHED);
    world_forget(&w);
    reports(&w, "a", "db.service", "active");
    assert_int_equal(w.shares, 1);
    world_done(&w);
}

/* The machine of the shop is lost while its database is away. */
static void test_a_move_waits_for_a_while(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "db.service", DB, LAUNCHED);
    reports(&w, "a", "db.service", "active");
    user_submits(&w, "shop.service", PLAIN "[X-Fleet]\nNeeds=db\nConflicts=db.service\n", LAUNCHED);
    assert_string_equal(placed_on(&w, "shop.service"), "b");
    reports(&w, "b", "shop.service", "active");
    reports(&w, "a", "db.service", "failed");
    falls_silent(&w, "b");
    advance(&w, 2 * TTL_MS);
    assert_string_equal(placed_on(&w, "shop.service"), "c");
    assert_false(is_assigned(&w, "c", "shop.service"));
    advance(&w, NEEDS_MOVE_MS);
    assert_true(is_assigned(&w, "c", "shop.service"));
    world_done(&w);
}

static void test_what_is_needed_stops_last(void **state)
{
    struct world w;

    shop_and_db(&w);
    user_destroys(&w, "shop.service");
    assert_false(is_assigned(&w, "b", "shop.service"));
    user_destroys(&w, "db.service");
    assert_true(is_assigned(&w, "a", "db.service"));
    assert_string_equal(reason_of(&w, "db.service"),
                        "waiting for shop.service to stop first, because it needs this unit (Needs=)");
    reports(&w, "b", "shop.service", "deactivating");
    assert_true(is_assigned(&w, "a", "db.service"));
    reports(&w, "b", "shop.service", "inactive");
    assert_false(is_assigned(&w, "a", "db.service"));
    lets_go(&w, "b", "shop.service");
    lets_go(&w, "a", "db.service");
    world_done(&w);
}

static bool is_told_to_stop(struct world *w, const char *machine, const char *name)
{
    const struct registry_unit *unit = registry_unit(w->registry, name);
    const struct host *host = host_find(w->scheduler->hosts, machine_of(w, machine)->id);

    return unit != NULL ? host_is_assigned(host, name, unit->generation) : !host_is_assigned(host, name, 0);
}

/* Its copy on "c" is down, and so waits for nothing. */
static void test_all_copies_of_a_global_unit_stop_after_their_client(void **state)
{
    static const struct {
        bool is_destroyed, client_stops;
    } cases[] = {{true, true}, {true, false}, {false, true}, {false, false}};
    static const char db[] = PLAIN "[X-Fleet]\nAnnounce=5432\nGlobal=true\n";

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct world w;

        three_machines(&w);
        user_submits(&w, "db.service", db, LAUNCHED);
        reports(&w, "a", "db.service", "active");
        reports(&w, "b", "db.service", "active");
        reports(&w, "c", "db.service", "inactive");
        user_submits(&w, "shop.service", SHOP, LAUNCHED);
        reports(&w, "b", "shop.service", "active");
        user_destroys(&w, "shop.service");
        if (cases[i].is_destroyed)
            user_destroys(&w, "db.service");
        else
            user_submits(&w, "db.service", db, LOADED);
        assert_true(is_told_to_stop(&w, "c", "db.service"));
        assert_false(is_told_to_stop(&w, "a", "db.service") || is_told_to_stop(&w, "b", "db.service"));
        if (cases[i].client_stops)
            reports(&w, "b", "shop.service", "inactive");
        else
            advance(&w, NEEDS_STOP_MS);
        assert_true(is_told_to_stop(&w, "a", "db.service") && is_told_to_stop(&w, "b", "db.service"));
        world_done(&w);
    }
}

static void test_an_optional_need_orders_nothing(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "shop.service", ON_B "Needs=-db:sql\n", LAUNCHED);
    assert_true(is_assigned(&w, "b", "shop.service"));
    reports(&w, "b", "shop.service", "active");
    user_submits(&w, "db.service", DB, LAUNCHED);
    reports(&w, "a", "db.service", "active");
    user_destroys(&w, "shop.service");
    user_destroys(&w, "db.service");
    assert_false(is_assigned(&w, "a", "db.service"));
    world_done(&w);
}

static void test_a_stop_waits_for_nobody_who_stays(void **state)
{
    struct world w;

    shop_and_db(&w);
    user_destroys(&w, "db.service");
    assert_false(is_assigned(&w, "a", "db.service"));
    world_done(&w);
}

static void assert_environment(const struct world *w, const char *unit, const char *expected)
{
    _cleanup_(freep) char *text =
        scheduler_environment(w->scheduler, registry_unit(w->registry, unit)->requirements);

    assert_string_equal(text, expected);
}

#define CACHE(ports) PLAIN "[X-Fleet]\nAnnounce=" ports "\nMachineID=aaaaaaaa\n"

/* A service can be the name of a port. Only the ports of that name belong to it. */
static void test_a_unit_needs_the_name_of_a_port(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "shop.service", PLAIN "[X-Fleet]\nNeeds=redis\nMachineID=bbbbbbbb\n", LAUNCHED);
    user_submits(&w, "cache.service", CACHE("80 redis:6379"), LAUNCHED);
    assert_string_equal(reason_of(&w, "shop.service"),
                        "waiting for service redis (Needs=): cache.service is not active");
    reports(&w, "a", "cache.service", "active");
    assert_true(is_assigned(&w, "b", "shop.service"));
    assert_environment(&w, "shop.service",
                       "REDIS_SERVICE_HOST=redis.fleet.internal\nREDIS_SERVICE_PORT=6379\n"
                       "REDIS_SERVICE_PORT_REDIS=6379\n");
    reports(&w, "b", "shop.service", "active");
    user_destroys(&w, "shop.service");
    user_destroys(&w, "cache.service");
    assert_string_equal(reason_of(&w, "cache.service"),
                        "waiting for shop.service to stop first, because it needs this unit (Needs=)");
    reports(&w, "b", "shop.service", "inactive");
    assert_false(is_assigned(&w, "a", "cache.service"));
    world_done(&w);
}

/* One unit takes over a service from another one, with another port. */
static void test_the_environment_follows_the_next_unit(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "old.service", CACHE("redis:1"), LAUNCHED);
    reports(&w, "a", "old.service", "active");
    user_submits(&w, "shop.service", PLAIN "[X-Fleet]\nNeeds=redis\nMachineID=bbbbbbbb\n", LAUNCHED);
    reports(&w, "b", "shop.service", "active");
    user_submits(&w, "new.service", CACHE("redis:2"), LAUNCHED);
    reports(&w, "a", "new.service", "active");
    world_forget(&w);
    user_destroys(&w, "old.service");
    assert_int_equal(w.shares, 2); /* The shop is told, too, for its next start. */
    assert_environment(&w, "shop.service",
                       "REDIS_SERVICE_HOST=redis.fleet.internal\nREDIS_SERVICE_PORT=2\n"
                       "REDIS_SERVICE_PORT_REDIS=2\n");
    world_done(&w);
}

static void test_the_environment_has_ports(void **state)
{
    struct world w;

    shop_and_db(&w);
    assert_environment(&w, "db.service", "");
    assert_environment(
        &w, "shop.service",
        "DB_SERVICE_HOST=db.fleet.internal\nDB_SERVICE_PORT=5432\nDB_SERVICE_PORT_ADMIN=5433\n");
    world_forget(&w);
    user_submits(&w, "db.service", PLAIN "[X-Fleet]\nAnnounce=99\nMachineID=aaaaaaaa\n", LAUNCHED);
    assert_int_equal(w.shares, 2); /* The shop is told, too, for its next start. */
    assert_environment(&w, "shop.service", "DB_SERVICE_HOST=db.fleet.internal\nDB_SERVICE_PORT=99\n");
    world_done(&w);
}

static void test_a_withdrawal_has_a_reason(void **state)
{
    static const char text[] = "waiting for its clients to move from host-a to other instances";
    struct world w;

    two_instances(&w);
    user_restarts(&w, "web@1.service");
    assert_string_equal(reason_of(&w, "web@1.service"), text);
    user_stops(&w, "web@1.service");
    assert_string_equal(reason_of(&w, "web@1.service"), text);
    advance(&w, WITHDRAWAL_MS);
    assert_string_equal(reason_of(&w, "web@1.service"), "stopping on host-a (active/running)");
    world_done(&w);
}

static void test_an_assigned_unit_waits_for_no_service(void **state)
{
    struct world w;

    two_instances(&w);
    user_submits(&w, "app.service", ON_C "Needs=web\n", LAUNCHED);
    reports(&w, "a", "web@1.service", "inactive");
    reports(&w, "b", "web@2.service", "inactive");
    assert_string_equal(reason_of(&w, "app.service"), "assigned to host-c; waiting for its first report");
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_record_follows_the_states),
        cmocka_unit_test(test_an_instance_has_its_own_name_while_it_starts),
        cmocka_unit_test(test_an_instance_is_withdrawn_before_it_stops),
        cmocka_unit_test(test_a_withdrawn_instance_may_stay),
        cmocka_unit_test(test_an_unknown_service_stops_at_once),
        cmocka_unit_test(test_a_pod_serves_only_with_its_containers),
        cmocka_unit_test(test_a_service_keeps_its_address),
        cmocka_unit_test(test_a_small_network_is_used_up),
        cmocka_unit_test(test_a_lost_machine_has_no_instances),
        cmocka_unit_test(test_a_drained_machine_comes_last),
        cmocka_unit_test(test_only_changes_are_sent),
        cmocka_unit_test(test_a_new_leader_waits_for_the_machines),
        cmocka_unit_test(test_ports_have_names),
        cmocka_unit_test(test_machines_have_names),
        cmocka_unit_test(test_a_unit_waits_for_what_it_needs),
        cmocka_unit_test(test_a_loaded_unit_does_not_wait),
        cmocka_unit_test(test_a_move_waits_for_a_while),
        cmocka_unit_test(test_what_is_needed_stops_last),
        cmocka_unit_test(test_all_copies_of_a_global_unit_stop_after_their_client),
        cmocka_unit_test(test_an_optional_need_orders_nothing),
        cmocka_unit_test(test_a_stop_waits_for_nobody_who_stays),
        cmocka_unit_test(test_a_unit_needs_the_name_of_a_port),
        cmocka_unit_test(test_the_environment_has_ports),
        cmocka_unit_test(test_the_environment_follows_the_next_unit),
        cmocka_unit_test(test_a_withdrawal_has_a_reason),
        cmocka_unit_test(test_an_assigned_unit_waits_for_no_service),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
