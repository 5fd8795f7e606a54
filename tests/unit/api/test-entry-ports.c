/* SPDX-License-Identifier: Apache-2.0 */
/* Publish=tcp://: its syntax, who may have a port, and its line in the route table. */
#include <config.h>

#include <string.h>

#include "base/alloc.h"
#include "raftstore/registry/route_claims.h"
#include "tests/unit/support/api-world.h"
#include "units/health/visit.h"

#define RUNS    "[Service]\nExecStart=/bin/true\n[X-Fleet]\n"
#define DYNAMIC RUNS "DynamicPort=yes\n"
#define BOTH    DYNAMIC "Announce=http:3000 ssh:22\n"
#define GIT     BOTH "Publish=tcp://git.test:2222 ssh\n"
#define PROXY   "[Service]\nLoadCredential=fleet.routes\n" RUNS "Global=yes\n"

static void apply(struct world *world, const char *name, const char *file)
{
    ask_json(world, "POST", V1 "/units",
             json_pack("{s:[{s:s, s:b, s:s, s:o}]}", "units", "name", name, "apply", true, "desiredState",
                       "launched", "options", options_of(file)));
}

static struct world *new_world(void)
{
    void *world;

    world_setup_newest(&world);
    add_machine(world, ID_A, "alpha", "10.0.0.1", 1);
    add_machine(world, ID_B, "beta", "10.0.0.2", 2);
    set_setting(world, "service_network", "10.96.0.0/16");
    ((struct world *)world)->host_response = "{}";
    return world;
}

static void each_file_has_its_verdict(void **state)
{
    static const struct {
        const char *proxy, *other, *file;
        const char *claim; /* Of an accepted file. */
        const char *said;
    } rows[] = {
        {.file = GIT, .claim = ":2222 / 0 tcp x 22 -", .said = "open to the internet"},
        {.file = GIT, .claim = "", .said = "sees the entry host's address"},
        {.file = BOTH "Publish=tcp://Git.test:2222 22\n",
         .claim = "tcp x 22 ",
         .said = "tcp://git.test:2222"},
        {.file = BOTH "Publish=tcp://git.test:22\n", .claim = ":22 / 0 tcp x 22 "},
        {.file = DYNAMIC "Announce=25 53/udp\nPublish=tcp://a.test:2525\n", .claim = "tcp x 25 "},
        {.file = GIT "Publish=https://git.test\nPublishRedirect=www\n",
         .claim = "https x 3000 https://git.test"},
        {.file = GIT "PublishAllow=192.0.2.1\n", .claim = "allow x 0 192.0.2.1"},
        {.file = BOTH "Publish=tcp://git.test:2222\n", .said = "announces several ports"},
        {.file = BOTH "Publish=tcp://git.test:2222 23\n", .said = "announces no TCP port"},
        {.file = BOTH "Publish=tcp://git.test ssh\n", .said = "expected a name and a port"},
        {.file = BOTH "Publish=tcp://git.test:0 ssh\n", .said = "expected a name and a port"},
        {.file = BOTH "Publish=tcp://git.test:65536 ssh\n", .said = "expected a name and a port"},
        {.file = BOTH "Publish=tcp://git.test:22/a ssh\n", .said = "without a path"},
        {.file = BOTH "Publish=tcp://:22 ssh\n", .said = "expected a DNS name"},
        {.file = BOTH "Publish=tcp://*.test:22 ssh\n", .said = "not a wildcard"},
        {.file = BOTH "Publish=tcp://git.test:443 ssh\n", .said = "serve HTTP on the ports"},
        {.file = BOTH "Publish=udp://git.test:53\n", .said = "do not forward UDP"},
        {.file = GIT "Publish=tcp://other.test:2222 http\n", .said = "published twice"},
        {.file = GIT "PublishPassword=staff\n", .said = "protects nothing"},
        {.file = GIT "PublishAllow=/admin 192.0.2.1\n", .said = "protects nothing"},
        {.file = GIT "PublishRedirect=www\n", .said = "with HTTP"},
        /* A port belongs to one service, whatever the name. A name may have several. */
        {.other = BOTH "Publish=tcp://b.test:2222 ssh\n", .file = GIT, .said = "choose another port"},
        {.other = BOTH "Publish=http://git.test\nPublish=tcp://git.test:25 22\n",
         .file = GIT,
         .claim = ":2222"},
        /* The proxies reserve it, but only on their hosts, and only for TCP. */
        {.file = RUNS "Announce=2222\nPublish=tcp://git.test:2222\n", .said = "add DynamicPort=yes"},
        {.other = RUNS "Announce=2222\n", .file = GIT, .said = "other.service takes that port"},
        {.other = RUNS "Announce=2222/udp\n", .file = GIT, .claim = ":2222"},
        {.proxy = PROXY "ProxyRules=tcp\nMachineMetadata=hostname=alpha\n",
         .file = RUNS "Announce=2222\nPublish=tcp://git.test:2222\nMachineID=beta\n",
         .claim = "x 2222 "},
        {.proxy = PROXY "ProxyRules=allow password redirect\n",
         .file = GIT,
         .said = "would ignore this rule"},
        {.other = GIT, .file = PROXY "ProxyRules=allow\n", .said = "would ignore the Publish=tcp://"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(strlist_done) struct strlist claims = {0};
        _cleanup_(freep) char *joined = NULL;
        struct world *world = new_world();

        if (rows[i].proxy != NULL)
            apply(world, "proxy.service", rows[i].proxy);
        if (rows[i].other != NULL)
            apply(world, "other.service", rows[i].other);
        assert_true(world->status < 300);
        apply(world, "x.service", rows[i].file);
        if ((world->status < 300) != (rows[i].claim != NULL) ||
            strstr(world->body, rows[i].said ?: "") == NULL)
            fail_msg("%s: %u %s", rows[i].file, world->status, world->body);
        if (rows[i].claim != NULL)
            route_add_claims(registry_unit(world->registry, "x.service"), &claims);
        joined = strlist_join(&claims, "\n");
        if (strstr(joined, rows[i].claim ?: "") == NULL)
            fail_msg("%s: %s", rows[i].file, joined);
        world_teardown((void **)&world);
    }
}

static void no_machine_sends_http_to_a_tcp_port(void **state)
{
    struct world *world = new_world();
    const struct requirements *own;

    apply(world, "x.service", GIT "Publish=https://git.test\nPublishRedirect=www\n");
    own = registry_unit(world->registry, "x.service")->requirements;
    assert_int_equal(own->era, REQUIREMENTS_REACH);
    assert_int_equal(own->publish.count, 3);
    assert_int_equal(publish_own_count(&own->publish), 2);
    assert_int_equal(visit_url_count(&own->publish), 1);
    assert_true(own->publish.urls[0].is_https);
    assert_int_equal(visit_find_url(&own->publish, &own->publish.urls[1]), -1);
    world_teardown((void **)&world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_file_has_its_verdict),
        cmocka_unit_test(no_machine_sends_http_to_a_tcp_port),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
