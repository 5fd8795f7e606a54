/* SPDX-License-Identifier: Apache-2.0 */
/* Two applications with the usual names: what is refused, what gets a warning, and what keeps working. */
#include <config.h>

#include <stdarg.h>
#include <string.h>

#include "base/alloc.h"
#include "fleetd/scheduler/problems/problems.h"
#include "fleetd/scheduler/scenarios/site_parts.h"
#include "raftstore/registry/applications.h"
#include "tests/unit/support/api-world.h"

#define RUNS        "[Service]\nExecStart=/bin/true\n"
#define FLEET       "[X-Fleet]\n"
#define WEB         RUNS FLEET "Announce=http:8080\n"
#define SITE(name)  WEB "Publish=http://" name "\n"
#define STATE(name) RUNS "StateDirectory=" name "\n"
#define NEWER       "[Service]\nNice=1\n"

enum { FORCE = 1, PRUNE = 2, AS_STAGING = 4 };

/* Applies a directory. The further arguments are pairs of a name and a unit file, up to a NULL. 'status' 0:
 * the request waits. */
static void apply(struct world *world, unsigned status, const char *directory, unsigned flags, ...)
{
    json_t *units = json_array(), *body;
    _cleanup_(freep) char *request = NULL;
    const char *name;
    va_list ap;

    va_start(ap, flags);
    while ((name = va_arg(ap, const char *)) != NULL) {
        _cleanup_(freep) char *text = xasprintf("%s%s", va_arg(ap, const char *),
                                                strstr(name, "@.") != NULL ? FLEET "Replicas=2\n" : "");

        json_array_append_new(units,
                              json_pack("{s:s, s:b, s:i, s:s, s:o}", "name", name, "apply", 1, "folder", 0,
                                        "desiredState", "launched", "options", options_of(text)));
    }
    va_end(ap);
    body = json_pack("{s:o, s:[s+], s:[s+], s:b, s:b}", "units", units, "folders", directory,
                     flags & AS_STAGING ? "/staging" : "", "origins", directory,
                     flags & AS_STAGING ? " as staging" : "", "allowSharing", flags & FORCE, "prune",
                     flags & PRUNE);
    request = json_dumps(body, JSON_COMPACT);
    json_decref(body);
    world->status = 0;
    ask_raw(world, &(struct ask){"POST", V1 "/units", .body = request});
    if (world->status != status)
        fail_msg("%s: %u %s", directory, world->status, world->body);
}

static void command(struct world *world, const char *unit, const char *member)
{
    _cleanup_(freep) char *body = xasprintf("{\"units\":[{\"name\":\"%s\",%s}]}", unit, member);

    ask(world, "POST", V1 "/units", body);
    assert_int_equal(world->status, 200);
}

static int setup(void **state)
{
    const int r = world_setup_newest(state);

    add_machine(*state, ID_A, "alpha", "10.0.0.1", 1);
    add_machine(*state, ID_B, "beta", "10.0.0.2", 2);
    set_setting(*state, "service_network", "10.96.0.0/16");
    set_setting(*state, "sticky_state", "yes");
    return r;
}

static void the_status_has_only_the_services_and_problems_of_its_application(void **state)
{
    struct world *world = *state;
    char id[REGISTRY_SET_KEY_SIZE], text[] = "why";
    struct problem other = {PROBLEM_UNIT_FAILED, "other.service", "", .reason = text, .advice = text},
                   cause = {PROBLEM_MACHINE_LOST, "", ID_B, .reason = text, .advice = text},
                   outage = {PROBLEM_SITE_DOWN, "shop-web@.service", "", .reason = text, .advice = text};
    _cleanup_(freep) char *path = NULL;

    apply(world, 200, "/shop", 0, "shop-web@.service", SITE("shop.test"), "shop-db.service", STATE("rows"),
          NULL);
    apply(world, 200, "/other", 0, "other.service", RUNS, NULL);
    place(world, "shop-db.service", ID_A);
    registry_application_of(world->registry, "shop-db.service", id);
    path = xasprintf(V1 "/application-status/%s", id);
    world->scheduler.problems[PROBLEM_UNIT_FAILED] = &other;
    world->scheduler.problems[PROBLEM_MACHINE_LOST] = &cause;
    ask_raw(world, &(struct ask){"GET", path, .query = "probe=yes"});
    assert_int_equal(world->status, 200);
    assert_has(world, "\"unit\":\"shop-web@.service\",\"wanted\":2");
    assert_has(world, "\"service\":\"db\"");
    assert_has(world, "\"number\":1");
    assert_lacks(world, "\"problems\"");

    world->scheduler.problems[PROBLEM_SITE_DOWN] = &outage;
    ask(world, "GET", path, NULL);
    assert_has(world, "\"site\":\"down\"");
    assert_has(world, "beta is lost");
    assert_lacks(world, "other.service");
    ask(world, "GET", V1 "/application-status/0", NULL);
    assert_int_equal(world->status, 404);
}

static struct site_parts parts_of(struct world *world, const char *unit)
{
    char id[REGISTRY_SET_KEY_SIZE];
    struct site_parts site;

    registry_application_of(world->registry, unit, id);
    site_parts_init(&site, world->registry, &world->scheduler, id);
    return site;
}

/* As from two Compose files with a shared network. */
static void a_site_has_the_database_of_another_project_but_not_its_neighbours(void **state)
{
    struct world *world = *state;
    _cleanup_(site_parts_done) struct site_parts site = {0};

    apply(world, 200, "/blog", 0, "blog-db.service", STATE("rows") FLEET "Announce=5432\nNeeds=-blog-web\n",
          "blog-web.service", WEB "Needs=blog-db\n", NULL);
    apply(world, 200, "/shop", 0, "shop-web.service", WEB "Needs=-blog-db -shop-cache\n",
          "shop-cache.service", RUNS FLEET "Announce=6379\nNeeds=-shop-web\n", "shop-worker.service",
          STATE("jobs"), NULL);
    site = parts_of(world, "shop-web.service");
    assert_non_null(name_map_get(&site.services, "blog-db.service"));
    assert_null(name_map_get(&site.services, "blog-web.service"));
    assert_int_equal(name_map_count(&site.services), 4);
}

static void a_site_counts_only_the_copies_that_serve(void **state)
{
    static const char *const services[] = {"agent.service", "web@.service"};
    struct world *world = *state;
    _cleanup_(site_parts_done) struct site_parts site = {0};

    apply(world, 200, "/shop", 0, "web@.service", WEB, "agent.service", RUNS FLEET "Global=true\n", NULL);
    place(world, "web@1.service", ID_A);
    place(world, "web@2.service", ID_B);
    fake_scheduler_report(&world->scheduler, "agent.service", ID_A, "active", true);
    fake_scheduler_report(&world->scheduler, "agent.service", ID_B, "failed", true);
    fake_scheduler_report(&world->scheduler, "web@1.service", ID_A, "active", true);
    fake_scheduler_report(&world->scheduler, "web@2.service", ID_B, "failed", true);
    site = parts_of(world, "agent.service");
    for (size_t i = 0; i < ARRAY_SIZE(services); i++) {
        const struct site_service *service = name_map_get(&site.services, services[i]);

        assert_int_equal(service->machine_count, 1);
    }
    assert_true(name_set_has(&site.machines, ID_A));
    assert_false(name_set_has(&site.machines, ID_B));
}

static void no_unit_joins_a_published_service(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/shop", 0, "web@.service", SITE("shop.test"), NULL);
    apply(world, 400, "/blog", 0, "web.service", WEB, NULL);
    assert_has(world,
               "unit web.service: it shares the service web with web@.service of application shop (/shop)");
    apply(world, 400, "/blog", 0, "Web.service", WEB, NULL);
    apply(world, 400, "/blog", 0, "blog.service", RUNS FLEET "Announce=web:80\n", NULL);
    command(world, "web@.service", "\"desiredState\":\"inactive\"");
    apply(world, 400, "/blog", 0, "web.service", WEB, NULL);
    apply(world, 200, "/blog", 0, "blog.service", SITE("blog.test"), NULL);
    assert_lacks(world, "warnings"); /* Both have a port with the name "http". */
}

static void a_shared_service_is_not_published(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/blog", 0, "web.service", WEB, NULL);
    apply(world, 400, "/shop", 0, "web@.service", SITE("shop.test"), NULL);
    apply(world, 200, "/shop", 0, "web@.service", WEB, NULL);
    assert_has(world, "so the clients of that name reach both");
    apply(world, 400, "/shop", 0, "web@.service", SITE("shop.test"), NULL);
}

static void a_revision_that_waits_for_its_rollout_has_its_names(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/shop", 0, "web.service", RUNS, NULL);
    apply(world, 200, "/shop", 0, "web.service", STATE("pg") FLEET "Announce=80\nPublish=http://shop.test\n",
          NULL);
    assert_false(registry_unit(world->registry, "web.service")->requirements->service.announces);
    apply(world, 400, "/blog", 0, "web@.service", WEB, NULL);
    apply(world, 400, "/blog", 0, "db.service", STATE("pg"), NULL);
}

static void a_service_that_is_shared_already_keeps_working(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/shop", 0, "web@.service", SITE("shop.test"), NULL);
    apply(world, 200, "/blog", FORCE, "web.service", WEB, NULL);
    assert_has(world, "would reach both");
    apply(world, 200, "/blog", 0, "web.service", WEB NEWER, NULL);
    assert_lacks(world, "warnings");
    apply(world, 200, "/shop", 0, "web@.service", SITE("shop.test") NEWER, NULL);
    assert_lacks(world, "warnings");
    command(world, "web@7.service", "\"desiredState\":\"launched\"");
}

static void an_application_keeps_the_service_that_it_needs(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/shop", 0, "shop-db.service", RUNS FLEET "Announce=db:5432\n", "shop.service",
          RUNS FLEET "Needs=db\n", NULL);
    apply(world, 400, "/blog", 0, "blog-db.service", RUNS FLEET "Announce=db:5432\n", NULL);
    assert_has(world, "the requests of shop.service would reach both");
    apply(world, 200, "/report", 0, "report.service", RUNS FLEET "Needs=db\n", NULL);
    assert_lacks(world, "warnings");
}

static void data_has_writers_of_one_application(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/shop", 0, "shop-db.service", STATE("pg"), "files@.service", STATE("files/%i"), NULL);
    apply(world, 400, "/wiki", 0, "wiki-db.service", STATE("pg"), NULL);
    assert_has(world, "confirm that with MachineOf=shop-db.service");
    apply(world, 400, "/wiki", 0, "wiki-db.service", STATE("pg/wiki"), NULL);
    apply(world, 400, "/wiki", 0, "wiki-db.service", STATE("files"), NULL);
    apply(world, 400, "/wiki", 0, "wiki@.service", STATE("files/%i"), NULL);
    apply(world, 200, "/wiki", 0, "wiki-db.service", STATE("pg-wiki"), NULL);
    apply(world, 200, "/backup", 0, "dump.service", STATE("pg") "Type=oneshot\n", NULL);
    apply(world, 200, "/side", 0, "side.service", STATE("pg") FLEET "MachineOf=shop-db.service\n", NULL);
    apply(world, 200, "/one", 0, "one.service", STATE("etcd") FLEET "MachineID=alpha\n", NULL);
    apply(world, 200, "/two", 0, "two.service", STATE("etcd") FLEET "MachineID=beta\n", NULL);
}

static void the_usual_names_replace_no_application(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/shop", 0, "web.service", SITE("shop.test"), "db.service", STATE("data"), NULL);
    apply(world, 400, "/blog", 0, "web.service", SITE("blog.test"), "db.service", STATE("data"), NULL);
    assert_has(world,
               "it would replace web.service of application shop (/shop), which serves http://shop.test");
    apply(world, 400, "/wiki", 0, "wiki.service", WEB, "db.service", STATE("data"), NULL);
    assert_has(world, "which has its data in /var/lib/data");
    apply(world, 200, "/blog", FORCE, "web.service", SITE("blog.test"), "db.service", STATE("data"), NULL);
}

static void a_renamed_directory_keeps_working(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/shop", 0, "web.service", SITE("shop.test"), "db.service", STATE("data"), NULL);
    apply(world, 200, "/store", 0, "web.service", SITE("shop.test") NEWER, "db.service", STATE("data") NEWER,
          NULL);
    apply(world, 200, "/queue", 0, "queue.service", STATE("queue"), NULL);
    apply(world, 200, "/broker", 0, "queue.service", STATE("queue"), NULL);
    apply(world, 200, "/run/2/broker", 0, "queue.service", STATE("queue") NEWER, NULL);
    apply(world, 200, "/run/2/broker", PRUNE, "mq.service", STATE("queue"), NULL);
}

static void the_data_of_a_destroyed_application_gets_a_warning(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/shop", 0, "db@.service", STATE("data-%i"), NULL);
    has_started(world, "db@1.service");
    command(world, "db@.service", "\"destroy\":true");
    apply(world, 200, "/ci/shop", 0, "db@.service", STATE("data-%i"), NULL);
    assert_lacks(world, "has left");
    command(world, "db@.service", "\"destroy\":true");
    apply(world, 200, "/blog", 0, "db@.service", STATE("data-%i"), NULL);
    assert_has(world,
               "/var/lib/data-1 on alpha has the data that the destroyed db@1.service of application shop");
}

static void has_credential(struct world *world, const char *name)
{
    Fleet__SetCredential set = FLEET__SET_CREDENTIAL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    set.name = (char *)name;
    set.value = (ProtobufCBinaryData){.len = 1, .data = (uint8_t *)"v"};
    command.body_case = FLEET__COMMAND__BODY_SET_CREDENTIAL;
    command.set_credential = &set;
    world_apply(world, &command);
}

static void ask_remains(struct world *world, const char *unit)
{
    _cleanup_(freep) char *path = NULL;
    char id[REGISTRY_SET_KEY_SIZE];

    registry_application_of(world->registry, unit, id);
    path = xasprintf(V1 "/applications/%s", id);
    ask(world, "GET", path, NULL);
}

static void the_certificates_of_its_urls_remain(void **state)
{
    struct world *world = *state;

    has_credential(world, "publish.cert.shop.test");
    has_credential(world, "publish.cert.both.test");
    has_credential(world, "publish.cert._.shop.test");
    has_credential(world, "publish.cert.plain.test");
    apply(world, 200, "/publish", 0, "proxy.service",
          RUNS "LoadCredential=fleet.routes\nImportCredential=publish.*\n", NULL);
    apply(world, 200, "/shop", 0, "web@.service",
          SITE("plain.test") "Publish=https://shop.test\nPublish=https://both.test\nPublish=https://"
                             "*.shop.test\nPublish=https://new.test\n",
          NULL);
    apply(world, 200, "/blog", 0, "blog.service", WEB "Publish=https://both.test/blog\n", "news.service",
          WEB "Publish=https://news.shop.test\n", NULL);
    ask_remains(world, "web@.service");
    assert_has(world, "{\"name\":\"publish.cert.shop.test\"}");
    assert_has(world, "{\"name\":\"publish.cert.both.test\",\"usedBy\":\"blog.service\"}");
    assert_has(world, "{\"name\":\"publish.cert._.shop.test\",\"usedBy\":\"news.service\"}");
    assert_lacks(world, "cert.plain");
    assert_lacks(world, "cert.new");

    /* The command that "destroy" prints works, although the proxy imports the certificate. */
    ask(world, "DELETE", V1 "/credentials/publish.cert.shop.test", NULL);
    assert_in_range(world->status, 200, 204);
}

#define BOX(name, lines) "[Container]\nImage=a.org/a:1\n" lines "[X-Fleet-Quadlet]\nFile=" name ".container\n"

static void a_credential_that_others_need_is_not_its_own(void **state)
{
    static const char *const names[] = {"publish.cert.shop.test",
                                        "publish.cert.mail.test",
                                        "publish.password",
                                        "registry-auth",
                                        "token",
                                        "own"};
    struct world *world = *state;

    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        has_credential(world, names[i]);
    apply(world, 200, "/publish", 0, "proxy.service",
          RUNS "LoadCredential=fleet.routes\nImportCredential=publish.*\n", NULL);
    ask_remains(world, "proxy.service");
    assert_has(world, "{\"name\":\"publish.password\"}");
    apply(world, 200, "/shop", 0, "web.service", WEB "Publish=https://shop.test\nPublish=https://mail.test\n",
          "build.service", RUNS "LoadCredential=registry-auth\nLoadCredential=token\nLoadCredential=own\n",
          NULL);
    ask_remains(world, "proxy.service");
    assert_has(world, "{\"name\":\"publish.cert.shop.test\",\"usedBy\":\"web.service\"}");
    assert_has(world, "{\"name\":\"publish.password\",\"usedBy\":\"web.service\"}");

    apply(world, 200, "/mail", 0, "mail.service", RUNS "ImportCredential=publish.cert.mail.*\n",
          "box.service", BOX("box", ""), "renew.service",
          RUNS FLEET "MaySetCredential=token publish.cert.*\n", NULL);
    ask_remains(world, "web.service");
    assert_has(world, "{\"name\":\"publish.cert.mail.test\",\"usedBy\":\"mail.service\"}");
    assert_has(world, "{\"name\":\"registry-auth\",\"usedBy\":\"box.service\"}");
    assert_has(world, "{\"name\":\"token\",\"usedBy\":\"renew.service\"}");
    assert_has(world, "{\"name\":\"publish.cert.shop.test\"}");
    assert_has(world, "{\"name\":\"own\"}");
}

#define ON_ALPHA(name, unit, left_by) \
    "{\"canClean\":true,\"hostname\":\"alpha\"," left_by "\"name\":\"" name "\",\"unit\":\"" unit "\""

static void data_that_others_name_is_not_its_own(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/shop", 0, "db.service", STATE("read outer deep/inner next own"), NULL);
    has_started(world, "db.service");
    apply(world, 200, "/blog", 0, "later.service", RUNS, NULL);
    apply(world, 200, "/blog", FORCE, "box.service", BOX("box", "Volume=/var/lib/read:/a:ro\n"),
          "part.service", RUNS "BindReadOnlyPaths=%S/outer/export:/a /var/lib/owner\n", "whole.service",
          STATE("deep"), "later.service", STATE("next"), NULL);
    ask_remains(world, "db.service");
    assert_has(world, "\"usedBy\":\"box.service\"");
    assert_has(world, "\"usedBy\":\"part.service\"");
    assert_has(world, "\"usedBy\":\"whole.service\"");
    assert_has(world, "\"usedBy\":\"later.service\"");
    assert_has(world, ON_ALPHA("own", "db.service", "") "}");
}

static void the_data_of_a_destroyed_unit_stays_with_its_application(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/shop", 0, "db.service", STATE("rows"), "web.service", RUNS, NULL);
    has_started(world, "db.service");
    command(world, "db.service", "\"destroy\":true");
    ask_remains(world, "web.service");
    assert_has(world, ON_ALPHA("rows", "db.service", "") ",\"unitDestroyed\":true}");

    apply(world, 200, "/test/shop", FORCE, "tool.service", STATE("rows"), NULL);
    has_started(world, "tool.service");
    ask_remains(world, "tool.service");
    assert_has(world, ON_ALPHA("rows", "tool.service", "\"leftBy\":\"db.service\",") "}");
    assert_lacks(world, "\"unit\":\"db.service\"");
}

static void a_command_names_what_it_does_to_another_application(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/base", 0, "cache.service", RUNS FLEET "Announce=80\n", "own.service",
          RUNS FLEET "MachineOf=cache.service\n", "rest.service", RUNS, NULL);
    apply(world, 200, "/user", 0, "side.service", RUNS FLEET "MachineOf=own.service\n", "client.service",
          RUNS FLEET "Needs=cache\n", NULL);
    command(world, "cache.service", "\"stop\":true");
    assert_lacks(world, "side.service");
    assert_has(world, "client.service of application user (/user) needs the service cache");
    command(world, "cache.service", "\"desiredState\":\"inactive\"");
    assert_has(world, "\"affectsOthers\":true");
    assert_has(world, "side.service of application user (/user) stops with it (MachineOf=)");
    assert_lacks(world, "own.service");
    apply(world, 200, "/base", PRUNE, "cache.service", RUNS FLEET "Announce=80\n", "rest.service", RUNS,
          NULL);
    assert_has(world, "side.service of application user (/user) stops with it");
}

#define SHOP_NEEDS "needed by web@.service (application shop, Needs=db)"

static void clean(struct world *world, const char *unit)
{
    _cleanup_(freep) char *body = xasprintf("{\"unit\":\"%s\"}", unit);

    ask(world, "POST", V1 "/clean", body);
}

static void data_behind_a_proxy_has_the_clients_of_the_proxy(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/db", 0, "db.service", WEB, "store.service", STATE("rows"), "watch.service",
          RUNS FLEET "Needs=db\n", NULL);
    apply(world, 200, "/shop", 0, "web@.service", RUNS FLEET "Needs=db\n", NULL);
    has_started(world, "store.service");
    ask(world, "GET", V1 "/data", NULL);
    assert_has(world, "\"neededBy\":[{\"application\":\"shop\",\"running\":true,\"service\":\"db\",\"unit\":"
                      "\"web@.service\"}]");
    command(world, "watch.service", "\"restart\":true");
    assert_lacks(world, "warnings");
    command(world, "db.service", "\"restart\":true");
    assert_has(world, "it restarts, and is " SHOP_NEEDS);
    command(world, "store.service", "\"stop\":true");
    assert_has(world, "it stops, and is " SHOP_NEEDS);
    clean(world, "store.service");
    assert_int_equal(world->status, 409);
    assert_has(world, "its data is " SHOP_NEEDS);

    command(world, "store.service", "\"destroy\":true");
    clean(world, "store.service");
    assert_has(world, "its data is " SHOP_NEEDS);
    command(world, "watch.service", "\"destroy\":true");
    command(world, "db.service", "\"destroy\":true");
    clean(world, "store.service");
    assert_has(world, "its data is " SHOP_NEEDS);
}

static void sites_depend_on_what_serves_them(void **state)
{
    static const char *const servers[] = {"config.service", "proxy.service", "names.service"};
    struct world *world = *state;

    apply(world, 200, "/entry", 0, "config.service",
          "[Unit]\nPropagatesReloadTo=proxy.service\n" RUNS "LoadCredential=fleet.routes\n", "proxy.service",
          RUNS, "names.service", RUNS FLEET "ServesSites=yes\n", "rest.service", RUNS, NULL);
    apply(world, 200, "/shop", 0, "web@.service", SITE("shop.test"), NULL);
    for (size_t i = ARRAY_SIZE(servers); i-- > 0;) {
        command(world, servers[i], "\"destroy\":true");
        assert_has(world, "it stops, and is needed by web@.service (application shop, a published site)");
    }
    command(world, "rest.service", "\"destroy\":true");
    assert_lacks(world, "warnings");
}

static void finish_requests(struct world *world)
{
    for (int i = 0; i < 4; i++) {
        world_resume(world);
        api_tick(world->api, world->now_ms);
    }
}

static void requests_at_the_same_time_share_nothing(void **state)
{
    struct world *world = *state;

    world->mood = MOOD_WAIT;
    apply(world, 0, "/shop", 0, "web@.service", SITE("shop.test"), "db.service", STATE("pg"), NULL);
    apply(world, 0, "/blog", 0, "www.service", RUNS FLEET "Announce=web:80\n", NULL);
    apply(world, 0, "/wiki", 0, "wiki.service", STATE("pg/wiki"), NULL);
    apply(world, 0, "/mail", 0, "mail.service", STATE("mail") FLEET "Announce=25\n", NULL);
    assert_int_equal(world->kept_count, 2); /* The unrelated request has not waited. */
    finish_requests(world);
    assert_null(registry_unit(world->registry, "www.service"));
    assert_null(registry_unit(world->registry, "wiki.service"));
    assert_non_null(registry_unit(world->registry, "mail.service"));
}

static void a_rollback_and_a_request_at_the_same_time_share_nothing(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/shop", 0, "db.service", STATE("pg"), NULL);
    command(world, "db.service", "\"desiredState\":\"inactive\"");
    command(world, "db.service", PLAIN);
    world->mood = MOOD_WAIT;
    ask_raw(world,
            &(struct ask){"POST", V1 "/rollouts",
                          .body = "{\"action\":\"rollback\",\"toRevision\":1,\"units\":[\"db.service\"]}"});
    apply(world, 0, "/wiki", 0, "wiki.service", STATE("pg"), NULL);
    finish_requests(world);
    assert_has(world, "both write to it");
}

static void no_new_client_reaches_two_applications(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/shop", 0, "db.service", WEB, NULL);
    apply(world, 200, "/blog", 0, "db@.service", WEB, NULL);
    apply(world, 400, "/shop", 0, "db.service", WEB, "app.service", RUNS FLEET "Needs=db\n", NULL);
    assert_has(world,
               "it needs the service db, which db.service shares with db@.service of application blog");
    apply(world, 200, "/report", 0, "report.service", RUNS FLEET "Needs=db\n", NULL);
}

static void a_takeover_misleads_no_visitor(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/shop", 0, "web.service", WEB, NULL);
    apply(world, 400, "/blog", 0, "web.service", SITE("blog.test"), NULL);
    assert_has(world, "the visitors of http://blog.test would reach both applications");
    apply(world, 400, "/blog", 0, "web.service", RUNS, "web@.service", SITE("blog.test"), NULL);
    apply(world, 200, "/shop", 0, "web.service", WEB, "web@.service", SITE("shop.test"), NULL);
    apply(world, 400, "/blog", 0, "web.service", WEB NEWER, NULL);
    assert_has(world, "the visitors of http://shop.test would reach both applications");
    apply(world, 200, "/store", 0, "web.service", WEB NEWER, "web@.service", SITE("shop.test"), NULL);
}

static void two_directories_with_one_name_of_a_copy_are_two_applications(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/shop", AS_STAGING, "staging-db.service", STATE("staging-pg"), NULL);
    has_started(world, "staging-db.service");
    apply(world, 400, "/blog", AS_STAGING, "staging-db.service", STATE("staging-pg") NEWER, NULL);
    apply(world, 200, "/ci/shop", AS_STAGING, "staging-db.service", STATE("staging-pg") NEWER, NULL);
    assert_lacks(world, "warnings");
    command(world, "staging-db.service", "\"destroy\":true");
    apply(world, 200, "/blog", AS_STAGING, "staging-db.service", STATE("staging-pg"), NULL);
    assert_has(world, "has the data that the destroyed");
}

static void a_snapshot_knows_which_application_has_left_data(void **state)
{
    struct world *world = *state;
    _cleanup_(strbuf_done) struct strbuf bytes = {0};
    struct registry_snapshot *snapshot;

    apply(world, 200, "/shop", 0, "db.service", STATE("pg"), NULL);
    has_started(world, "db.service");
    command(world, "db.service", "\"destroy\":true");
    snapshot = registry_snapshot_new(world->registry);
    for (size_t i = 0; i < snapshot->count; i++)
        strbuf_add_bytes(&bytes, snapshot->pieces[i].base, snapshot->pieces[i].size);
    registry_snapshot_free(world->registry, snapshot);
    assert_int_equal(registry_restore(world->registry, bytes.text, bytes.size, NULL), 0);
    apply(world, 200, "/blog", 0, "blog.service", STATE("pg"), NULL);
    assert_has(world, "the destroyed db.service of application shop (/shop) has left");
}

static void a_failed_rollout_may_return_to_shared_data(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/shop", 0, "shop-db.service", STATE("pg"), NULL);
    apply(world, 200, "/wiki", FORCE, "wiki@.service", STATE("pg") FLEET "Announce=docs:80\nNeeds=-docs\n",
          NULL);
    ((struct registry_unit *)registry_unit(world->registry, "wiki@.service"))->revisions[0].healthy = true;
    apply(world, 200, "/wiki", 0, "wiki@.service", STATE("wiki"), NULL);
    for (size_t i = 0; i < 2; i++) /* As if the rollout had updated both replicas. */
        put(world, i == 0 ? "wiki@1.service" : "wiki@2.service", "{\"desiredState\":\"launched\"," PLAIN "}",
            201);
    apply(world, 400, "/third", 0, "docs.service", RUNS FLEET "Announce=80\n", NULL);
    ask(world, "POST", V1 "/rollouts", "{\"action\":\"rollback\",\"units\":[\"wiki@.service\"]}");
    assert_int_equal(world->status, 204);
}

static void an_edited_copy_takes_no_database(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/a/shop", 0, "web.service", SITE("shop.test"), "db.service", STATE("shop"),
          "x.service", RUNS, "y.service", RUNS, NULL);
    apply(world, 400, "/a/blog", 0, "blog.service", SITE("blog.test"), "db.service", STATE("shop"),
          "x.service", RUNS, "y.service", RUNS, NULL);
    apply(world, 400, "/a/blog", 0, "blog.service", SITE("blog.test"), "db.service", STATE("blog"), NULL);
    apply(world, 400, "/b/shop", 0, "web.service", SITE("blog.test"), "db.service", STATE("shop"),
          "x.service", RUNS, "y.service", RUNS, NULL);
    assert_has(world, "which serves http://shop.test");
    ask_json(world, "PUT", V1 "/units/single.service",
             json_pack("{s:s, s:o}", "desiredState", "launched", "options", options_of(STATE("shop"))));
    assert_error(world, 400, "unit single.service: it shares /var/lib/shop");
}

static void an_application_keeps_the_data_that_it_has_renamed(void **state)
{
    struct world *world = *state;

    apply(world, 200, "/shop", 0, "shop-db.service", STATE("data"), NULL);
    has_started(world, "shop-db.service");
    put(world, "shop-db.service",
        "{\"desiredState\":\"launched\",\"options\":[" OPTION("Service", "StateDirectory", "shop") "]}", 201);
    apply(world, 400, "/blog", 0, "blog-db.service", STATE("data"), NULL);
    assert_has(world,
               "/var/lib/data has the data of an earlier revision of shop-db.service of application shop");
    apply(world, 200, "/blog", FORCE, "blog-db.service", STATE("data"), NULL);
}

#define TWO(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TWO(no_unit_joins_a_published_service),
        TWO(a_shared_service_is_not_published),
        TWO(a_revision_that_waits_for_its_rollout_has_its_names),
        TWO(a_service_that_is_shared_already_keeps_working),
        TWO(an_application_keeps_the_service_that_it_needs),
        TWO(data_has_writers_of_one_application),
        TWO(the_usual_names_replace_no_application),
        TWO(a_renamed_directory_keeps_working),
        TWO(the_data_of_a_destroyed_application_gets_a_warning),
        TWO(the_certificates_of_its_urls_remain),
        TWO(a_credential_that_others_need_is_not_its_own),
        TWO(data_that_others_name_is_not_its_own),
        TWO(the_data_of_a_destroyed_unit_stays_with_its_application),
        TWO(a_command_names_what_it_does_to_another_application),
        TWO(data_behind_a_proxy_has_the_clients_of_the_proxy),
        TWO(sites_depend_on_what_serves_them),
        TWO(requests_at_the_same_time_share_nothing),
        TWO(a_rollback_and_a_request_at_the_same_time_share_nothing),
        TWO(no_new_client_reaches_two_applications),
        TWO(a_takeover_misleads_no_visitor),
        TWO(two_directories_with_one_name_of_a_copy_are_two_applications),
        TWO(a_snapshot_knows_which_application_has_left_data),
        TWO(a_failed_rollout_may_return_to_shared_data),
        TWO(the_status_has_only_the_services_and_problems_of_its_application),
        TWO(a_site_has_the_database_of_another_project_but_not_its_neighbours),
        TWO(a_site_counts_only_the_copies_that_serve),
        TWO(an_edited_copy_takes_no_database),
        TWO(an_application_keeps_the_data_that_it_has_renamed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
