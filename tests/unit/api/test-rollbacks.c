/* SPDX-License-Identifier: Apache-2.0 */
/* GET /releases, POST /rollbacks, and what the rollback of a unit says about its release. */
#include <config.h>

#include "base/alloc.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/releases/releases.h"
#include "tests/unit/support/api-world.h"

#define WEB     "web.service"
#define WORKER  "worker.service"
#define DB      "db.service"
#define MIGRATE "migrate.service"

#define RUNS(n) "[Service]\nExecStart=/bin/sleep " #n "\n"
#define JOB(n)  RUNS(n) "Type=oneshot\n[X-Fleet]\nRunOnce=yes\n"
#define COMPOSE(image, lines)                                                                     \
    "[Container]\nImage=example.org/" image "\n" lines "\n[X-Fleet-Quadlet]\nFile=db.container\n" \
    "[X-Fleet]\nX-ComposeChecksum=1\n"

static const struct access_caller root = {.kind = ACCESS_LOCAL, .role = PKI_ROLE_ADMIN};

/* Takes over 'body'. 'id' may be NULL. */
static unsigned post(struct world *world, const char *path, json_t *body, const char *id)
{
    _cleanup_(freep) char *text = json_dumps(body, 0);

    json_decref(body);
    ask_raw(world, &(struct ask){"POST", path, NULL, text, "application/json", 1, .request_id = id,
                                 .caller = &root, .via = ID_A});
    return world->status;
}

/* Applies pairs of a name and a file as the directory /shop. Each new revision is healthy. 'more' has further
 * members of the body. */
static void apply(struct world *world, const char *more, ...)
{
    json_t *units = json_array(), *body = json_loads(more, 0, NULL);
    const struct registry_unit *unit;
    const char *name;
    va_list ap;

    va_start(ap, more);
    while ((name = va_arg(ap, const char *)) != NULL)
        json_array_append_new(units, json_pack("{s:s, s:b, s:i, s:s, s:o}", "name", name, "apply", 1,
                                               "folder", 0, "desiredState", "launched", "options",
                                               options_of(va_arg(ap, const char *))));
    va_end(ap);
    json_object_update_new(
        body, json_pack("{s:o, s:[s], s:[s]}", "units", units, "folders", "/shop", "origins", "a"));
    if (post(world, V1 "/units", body, NULL) != 200)
        fail_msg("%s", world->body);
    while ((unit = registry_first_rollout(world->registry)) != NULL) {
        Fleet__RolloutChange step = FLEET__ROLLOUT_CHANGE__INIT, *list[] = {&step};
        Fleet__ChangeRollouts steps = FLEET__CHANGE_ROLLOUTS__INIT;
        Fleet__Command command = FLEET__COMMAND__INIT;

        step.unit = unit->name;
        step.revision = registry_newest_revision(unit)->number;
        step.instances = &step.unit;
        step.n_instances = 1;
        step.step = FLEET__ROLLOUT_STEP__ROLLOUT_STEP_DONE;
        step.healthy = true;
        steps.changes = list;
        steps.n_changes = 1;
        command.body_case = FLEET__COMMAND__BODY_CHANGE_ROLLOUTS;
        command.change_rollouts = &steps;
        world_apply(world, &command);
    }
}

static unsigned undo(struct world *world, const char *members, const char *request_id)
{
    json_t *body = json_loads(members, 0, NULL);
    char id[REGISTRY_SET_KEY_SIZE];

    registry_application_of(world->registry, DB, id);
    json_object_set_new(body, "application", json_string(id));
    return post(world, V1 "/rollbacks", body, request_id);
}

static unsigned revision_of(const struct world *world, const char *name)
{
    return registry_newest_revision(registry_unit(world->registry, name))->number;
}

static void add_host(struct world *world, const char *id, const char *name, const char *ip,
                     uint64_t server_id)
{
    _cleanup_(freep) char *patch =
        xasprintf("[{\"op\":\"add\",\"path\":\"/%s/metadata/podman\",\"value\":\"5.4.2\"}]", id);

    add_machine(world, id, name, ip, server_id);
    ask(world, "PATCH", V1 "/machines", patch);
}

static void add_hosts(struct world *world)
{
    add_host(world, ID_A, "alpha", "10.0.0.1", 1);
    add_host(world, ID_B, "beta", "10.0.0.2", 2);
}

/* Release 2 has changed the database, and release 3 the code. */
static int setup(void **state)
{
    const int r = world_setup_newest(state);
    struct world *world = *state;

    add_hosts(world);
    apply(world, "{}", WEB, RUNS(1), WORKER, RUNS(1), DB, RUNS(1), MIGRATE, JOB(1), "old.service", RUNS(1),
          NULL);
    apply(world, "{}", DB, RUNS(2), NULL);
    apply(world,
          "{\"prune\":true,\"message\":\"cart\",\"source\":{\"login\":\"ann\",\"commit\":\"1a2b\",\"dirty\":"
          "true}}",
          WEB, RUNS(2), WORKER, RUNS(2), DB, RUNS(2), MIGRATE, JOB(2), "new.service", RUNS(1), NULL);
    return r;
}

static void get(struct world *world, const char *path, const char *query)
{
    ask_raw(world, &(struct ask){"GET", path, query, .caller = &root});
}

static void the_record_has_what_the_client_states(void **state)
{
    struct world *world = *state;

    assert_has(world, "\"releaseNumber\":3");
    apply(world, "{\"source\":{\"id\":\"a\"}}", WEB, RUNS(2), NULL);
    assert_lacks(world, "releaseNumber");
    get(world, V1 "/releases", "newest=yes");
    assert_has(world, "\"applicationName\":\"shop\",\"commit\":\"1a2b\",\"created\":1000,\"dirty\":true,"
                      "\"kind\":\"apply\",\"login\":\"ann\",\"message\":\"cart\",\"number\":3,");
    assert_has(world, "{\"change\":\"changed\",\"name\":\"" WEB "\",\"previousRevision\":1,\"revision\":2}");
    assert_has(world, "{\"change\":\"added\",\"name\":\"new.service\"");
    assert_has(world, "{\"change\":\"removed\",\"name\":\"old.service\"");
    assert_has(world, "\"user\":\"uid 0 on alpha\",\"verdict\":\"done\"");
    assert_lacks(world, DB);
    get(world, V1 "/history/" WEB, "revision=2");
    assert_has(world, "\"commit\":\"1a2b\"");
    assert_has(world, "\"releaseNumber\":3");
    get(world, V1 "/releases", "application=00");
    assert_int_equal(world->status, 404);
}

static void pages_have_the_newest_release_first(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *query = xstrdup("pageSize=1");

    for (json_int_t number = 3; number > 0; number--) {
        json_t *page;

        get(world, V1 "/releases", query);
        page = json_loads(world->body, 0, NULL);
        assert_int_equal(json_integer_value(
                             json_object_get(json_array_get(json_object_get(page, "releases"), 0), "number")),
                         number);
        free(query);
        query = xasprintf("pageSize=1&nextPageToken=%s",
                          json_string_value(json_object_get(page, "nextPageToken")) ?: "");
        json_decref(page);
    }
    get(world, V1 "/releases", query);
    assert_string_equal(world->body, "{}");
}

static void stated_texts_are_bounded_and_plain(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *more =
        xasprintf("{\"source\":{\"login\":\"a\\u001b[2J\",\"commit\":\"%0*d\"}}", 5000, 0);

    apply(world, more, WEB, RUNS(3), NULL);
    get(world, V1 "/releases", "newest=yes");
    assert_has(world, "\"login\":\"a [2J\"");
    assert_true(strlen(world->body) < 600);
    assert_int_equal(undo(world, "{\"source\":5}", NULL), 400);
    assert_int_equal(undo(world, "{\"source\":{\"login\":5}}", NULL), 400);
    assert_int_equal(undo(world, "{\"release\":0}", NULL), 400);
    assert_int_equal(undo(world, "{\"release\":4294967297}", NULL), 400);
}

static void one_request_undoes_the_newest_release(void **state)
{
    struct world *world = *state;
    const unsigned proposals = world->proposals;

    assert_int_equal(undo(world, "{\"dryRun\":true}", NULL), 200);
    assert_has(world, "{\"fromRevision\":2,\"name\":\"" WEB "\",\"toRevision\":1}");
    assert_int_equal(world->proposals, proposals);
    assert_int_equal(undo(world, "{\"ifNewest\":3}", NULL), 200);
    assert_int_equal(world->proposals, proposals + 1);
    assert_has(world, "\"releaseNumber\":4,\"result\":\"rolled-back\",\"returnsTo\":2,\"undoes\":3");
    assert_has(world, "{\"fromRevision\":2,\"name\":\"" WORKER "\",\"revision\":3,\"toRevision\":1}");
    assert_has(world, "\"cause\":\"job\",\"name\":\"" MIGRATE "\"");
    assert_has(world, "\"cause\":\"added\",\"name\":\"new.service\"");
    assert_has(world, "\"cause\":\"removed\",\"name\":\"old.service\"");
    assert_int_equal(revision_of(world, DB), 2);
    assert_int_equal(revision_of(world, MIGRATE), 2);

    assert_int_equal(undo(world, "{\"ifNewest\":3}", NULL), 409);
    assert_has(world, "release 4 by uid 0 on alpha has arrived meanwhile");
    assert_int_equal(undo(world, "{}", NULL), 200);
    assert_int_equal(revision_of(world, DB), 3);
    assert_int_equal(undo(world, "{}", NULL), 200);
    assert_has(world, "\"result\":\"nothing\"");
    get(world, V1 "/releases", NULL);
    assert_has(world, "\"undoneBy\":5");
}

static void a_repeated_request_gets_the_same_response(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *first = NULL;

    undo(world, "{}", "0123456789abcdef");
    first = xstrdup(world->body);
    assert_int_equal(undo(world, "{}", "0123456789abcdef"), 200);
    assert_string_equal(world->body, first);
    assert_int_equal(revision_of(world, DB), 2);
}

static unsigned roll_back(struct world *world, const char *name, const char *members)
{
    json_t *body = json_loads(members, 0, NULL);

    json_object_update_new(
        body, json_pack("{s:s, s:b, s:[s]}", "action", "rollback", "warnings", 1, "units", name));
    return post(world, V1 "/rollouts", body, NULL);
}

static void the_rollback_of_a_unit_names_the_rest_of_its_release(void **state)
{
    struct world *world = *state;

    assert_int_equal(roll_back(world, "new.service", "{\"dryRun\":true}"), 400);
    assert_int_equal(roll_back(world, WEB, "{\"dryRun\":true}"), 200);
    assert_has(world, "\"units\":[{\"fromRevision\":2,\"name\":\"" WEB "\",\"toRevision\":1}]");
    assert_int_equal(revision_of(world, WEB), 2);
    assert_int_equal(roll_back(world, WEB, "{}"), 200);
    assert_has(world, "{\"applicationName\":\"shop\",\"name\":\"" WORKER "\",\"releaseNumber\":3}");
    assert_has(world, "the rest of release 3 of shop stays: " WORKER ", " MIGRATE
                      ", new.service; to undo all of it: fleetctl rollback shop/ --release=2");
    get(world, V1 "/releases", "newest=yes");
    assert_has(world, "\"kind\":\"rollback\"");
    assert_int_equal(undo(world, "{\"release\":2}", NULL), 200);
    assert_int_equal(revision_of(world, WEB), 3);
    assert_int_equal(revision_of(world, WORKER), 3);
    assert_int_equal(revision_of(world, DB), 2);
}

#define ROWS "Volume=rows:/data"

static void other_data_needs_force(void **state)
{
    static const struct {
        const char *earlier, *present;
        unsigned status;
        const char *said;
    } cases[] = {
        {RUNS(1) "StateDirectory=old\n", RUNS(1) "StateDirectory=new\n", 409,
         "/var/lib/old instead of /var/lib/new"},
        {COMPOSE("postgres:17", "Volume=old:/data"), COMPOSE("postgres:17", ROWS), 409,
         "the volume old instead"},
        {COMPOSE("app:1", ""), COMPOSE("app:1", ROWS), 409, "which it no longer writes there"},
        {COMPOSE("app:1", "Volume=rows:/srv"), COMPOSE("app:1", ROWS), 409, "its data at /data"},
        {COMPOSE("app:1", ROWS "\nEnvironment=PGDATA=/data/a"),
         COMPOSE("app:1", ROWS "\nEnvironment=PGDATA=/data/b"), 409, "no longer name /data/b"},
        {COMPOSE("postgres:17", ROWS), COMPOSE("postgres:18", ROWS), 409, "which postgres:17 may not read"},
        {COMPOSE("postgres:17.1", ROWS), COMPOSE("postgres:17.2", ROWS), 200, "\"warnings\":[]"},
        {COMPOSE("app:1", "Volume=a:/data") "Sticky=no\n", COMPOSE("app:1", ROWS) "Sticky=no\n", 200,
         "rolled-back"},
        {COMPOSE("app:1", ROWS), COMPOSE("app:1", ROWS) "MirrorIntervalSec=30s\n", 200,
         "its data loses its mirror"},
        {COMPOSE("app:1", ROWS), COMPOSE("app:1", ROWS "\nSecret=key"), 200,
         "does not use the credential key"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct world *world;

        world_setup_newest((void **)&world);
        add_hosts(world);
        apply(world, "{}", DB, cases[i].earlier, NULL);
        apply(world, "{}", DB, cases[i].present, NULL);
        assert_int_equal(roll_back(world, DB, "{\"dryRun\":true}"), cases[i].status);
        assert_int_equal(undo(world, "{}", NULL), cases[i].status);
        assert_has(world, cases[i].said);
        if (cases[i].status != 200) {
            assert_has(world, "to allow it, use --force");
            assert_int_equal(undo(world, "{\"force\":true}", NULL), 200);
            assert_has(world, cases[i].said);
        }
        assert_int_equal(revision_of(world, DB), 3);
        world_teardown((void **)&world);
    }
}

static void a_mixed_cluster_behaves_as_before(void **state)
{
    struct world *world = *state;
    Fleet__SetLevel level = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    level.level = FEATURE_LEVEL_RELEASE_RECORD - 1;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &level;
    world_apply(world, &command);
    world->checks_level = true;
    add_hosts(world);
    apply(world, "{\"source\":{\"id\":\"a\"}}", DB, RUNS(1) "StateDirectory=old\n", NULL);
    apply(world, "{\"source\":{\"id\":\"b\"}}", DB, RUNS(1) "StateDirectory=new\n", NULL);
    assert_int_equal(undo(world, "{}", NULL), 409);
    assert_has(world, "fleet 3.3.0 or newer");
    get(world, V1 "/releases", NULL);
    assert_int_equal(world->status, 409);
    assert_int_equal(roll_back(world, DB, "{\"source\":{\"id\":\"c\"}}"), 200);
    assert_int_equal(name_map_count(registry_all_releases(world->registry)), 0);
}

#define TEST_SHOP(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_SHOP(the_record_has_what_the_client_states),
        TEST_SHOP(pages_have_the_newest_release_first),
        TEST_SHOP(stated_texts_are_bounded_and_plain),
        TEST_SHOP(one_request_undoes_the_newest_release),
        TEST_SHOP(a_repeated_request_gets_the_same_response),
        TEST_SHOP(the_rollback_of_a_unit_names_the_rest_of_its_release),
        cmocka_unit_test(other_data_needs_force),
        TEST(a_mixed_cluster_behaves_as_before),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
