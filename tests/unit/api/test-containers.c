/* SPDX-License-Identifier: Apache-2.0 */
/* Quadlet files in the API: which changes keep the digest of an image, and POST /pull. */
#include <config.h>

#include "base/alloc.h"
#include "fleetd/api/files/check.h"
#include "fleetd/api/units/rules.h"
#include "fleetd/scheduler/discovery/host_names.h"
#include "raftstore/registry/images/digests.h"
#include "tests/unit/support/api-world.h"

#define WEB                       "web.service"
#define DIGEST(c)                 "sha256:" c "123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define AND(section, name, value) "," OPTION(section, name, value)
#define PULLED(c)                 AND("X-Fleet-Quadlet", "Digest", DIGEST(c))
#define OPTIONS(tag, more)                                               \
    "\"options\":[" OPTION("Container", "Image", "example.org/web:" tag) \
        AND("X-Fleet-Quadlet", "File", "web.container") more "]"
#define APPLY(tag, more) \
    "{\"units\":[{\"name\":\"" WEB "\",\"apply\":true,\"desiredState\":\"loaded\"," OPTIONS(tag, more) "}]}"

static void resolves(struct world *world, const char *digest)
{
    Fleet__ImageDigest image = FLEET__IMAGE_DIGEST__INIT, *list[] = {&image};
    Fleet__PinImages body = FLEET__PIN_IMAGES__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    image.hash = (char *)registry_unit(world->registry, WEB)->content->hash;
    image.digest = (char *)digest;
    body.images = list;
    body.n_images = 1;
    command.body_case = FLEET__COMMAND__BODY_PIN_IMAGES;
    command.pin_images = &body;
    world_apply(world, &command);
}

/* 'digest' "": the unit has none afterwards. */
static void applies(struct world *world, const char *body, const char *action, const char *digest)
{
    _cleanup_(freep) char *piece = xasprintf("\"action\":\"%s\"", action);

    ask(world, "POST", V1 "/units", body);
    assert_has(world, piece);
    ask(world, "GET", V1 "/units/" WEB, NULL);
    if (digest[0] != '\0')
        assert_has(world, digest);
    else
        assert_lacks(world, "imageDigest");
}

static void test_the_digest_stays_until_the_tag_is_changed_or_pulled(void **state)
{
    struct world *world = *state;

    applies(world, APPLY("1", ""), "created", "");
    resolves(world, DIGEST("a"));
    resolves(world, DIGEST("f"));
    applies(world, APPLY("1", ""), "unchanged", DIGEST("a"));
    applies(world, APPLY("1", PULLED("a")), "unchanged", DIGEST("a"));
    applies(world, APPLY("1", AND("X-Fleet", "Labels", "a=b")), "changed", DIGEST("a"));
    assert_lacks(world, "\"Digest\""); /* The line would restart the unit. */

    applies(world, APPLY("1", PULLED("b")), "changed", DIGEST("b"));
    applies(world, APPLY("1", ""), "unchanged", DIGEST("b"));
    applies(world, APPLY("1", PULLED("b")), "unchanged", DIGEST("b"));
    applies(world, APPLY("1", AND("X-Fleet", "Labels", "a=b")), "changed", DIGEST("b"));
    applies(world, APPLY("2", ""), "changed", "");
}

static void test_an_earlier_file_does_not_bring_its_old_digest_back(void **state)
{
    struct world *world = *state;

    applies(world, APPLY("1", ""), "created", "");
    resolves(world, DIGEST("a"));
    applies(world, APPLY("2", ""), "changed", "");
    applies(world, APPLY("1", AND("Container", "User", "1")), "changed", "");
    resolves(world, DIGEST("b"));
    applies(world, APPLY("1", ""), "changed", DIGEST("b"));
}

/* As after "fleetctl cat", an edit and "apply". */
static void test_a_digest_does_not_outlast_an_edit_of_the_tag(void **state)
{
    struct world *world = *state;

    /* Another option follows the digest. */
    applies(world, APPLY("1", PULLED("a") AND("X-Fleet-Quadlet", "VolumeName", "")), "created", DIGEST("a"));
    assert_has(world, "\"DigestOf\"");
    applies(world, APPLY("1", PULLED("a") AND("X-Fleet-Quadlet", "VolumeName", "")), "unchanged",
            DIGEST("a"));
    applies(world, APPLY("2", AND("X-Fleet-Quadlet", "DigestOf", "example.org/web:1") PULLED("a")), "changed",
            "");
}

static void test_refusals(void **state)
{
    struct world *world = *state;

    put(world, "web.container", "{\"desiredState\":\"loaded\"," OPTIONS("1", "") "}", 400);
    assert_has(world, "under the name of its service");
    ask(world, "POST", V1 "/units", APPLY("1", AND("Container", "Network", "app.network")));
    assert_error(world, 400, "unit web.service: it names app.network, which is not among its files");
}

static void test_older_clusters_refuse_containers(void **state)
{
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.has_text = true;
    api_change_describe_options(&(struct requirements){.era = REQUIREMENTS_CONTAINERS}, &change);
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    assert_int_equal(level_of_command(&command), FEATURE_LEVEL_CONTAINERS);
}

static void test_older_clusters_refuse_built_images(void **state)
{
    static const char text[] = "[Container]\nImage=dir:./a\n[X-Fleet-Quadlet]\nFile=web.container\n";
    const struct world *world = *state;
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(requirements_freep) struct requirements *r = NULL;
    struct registry *older = registry_new();

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    r = requirements_new(file, NULL);
    assert_int_equal(r->era, REQUIREMENTS_REPLICATION);
    assert_int_equal(api_files_check_size(older, MANIFEST_OLD_FILE_MAX, NULL), 0);
    assert_int_equal(api_files_check_size(older, MANIFEST_OLD_FILE_MAX + 1, NULL), -EINVAL);
    assert_int_equal(api_files_check_size(world->registry, MANIFEST_OLD_FILE_MAX + 1, NULL), 0);
    registry_free(older);
}

static void has_podman(struct world *world, const char *id)
{
    Fleet__MetadataChange change = FLEET__METADATA_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeMetadata body = FLEET__CHANGE_METADATA__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.machine_id = (char *)id;
    change.key = "podman";
    change.value = "5.4.2";
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_METADATA;
    command.change_metadata = &body;
    world_apply(world, &command);
}

static void pulls(struct world *world, const char *reply)
{
    ask_raw(world, &(struct ask){"POST", V1 "/pull", .body = "{\"image\":\"example.org/web:1\"}",
                                 .content_type = "application/json", .content_type_count = 1});
    assert_int_equal(world->asked_count, 1);
    assert_string_equal(world->asked[0].machine_id, ID_B);
    unit_answers(world, reply, "the session has ended");
}

static void test_a_machine_with_podman_pulls(void **state)
{
    struct world *world = *state;

    add_machine(world, ID_A, "alpha", "10.0.0.1", 1);
    add_machine(world, ID_B, "beta", "10.0.0.2", 2);
    ask(world, "POST", V1 "/pull", "{\"image\":\"example.org/web:1\"}");
    assert_error(world, 409, "no machine that responds has Podman");
    has_podman(world, ID_B);
    ask(world, "POST", V1 "/pull", "{\"image\":\"--help\"}");
    assert_int_equal(world->status, 400);
    pulls(world, "{\"pending\":true}");
    assert_has(world, "\"pending\":true");
    pulls(world, "{\"digest\":\"" DIGEST("a") "\"}");
    assert_has(world, DIGEST("a"));
    pulls(world, "{\"digest\":\"latest\"}");
    assert_error(world, 409, "the pull has failed on beta");
    pulls(world, NULL);
    assert_error(world, 409, "the pull has failed on beta: the session has ended");
}

#define ID_C      "cccccccccccccccccccccccccccccccc"
#define ANSWER(c) "{\"digest\":\"" DIGEST(c) "\"}"
#define PULL(more, options) \
    "{\"image\":\"example.org/web:1\",\"unit\":\"" WEB "\"," more OPTIONS("1", options) "}"
#define BY(id) AND("X-Fleet-Quadlet", "ResolvedBy", id)

static void add_workers(struct world *world)
{
    add_machine(world, ID_A, "alpha", "10.0.0.1", 1);
    add_machine(world, ID_B, "beta", "10.0.0.2", 2);
    add_machine(world, ID_C, "gamma", "10.0.0.3", 3);
    set_setting(world, "host_role", "none");
    has_podman(world, ID_A);
    has_podman(world, ID_B);
}

static void begins_pull(struct world *world, const char *body, size_t asked_count, const char *first_asked)
{
    ask_raw(world, &(struct ask){"POST", V1 "/pull", .body = body, .content_type = "application/json",
                                 .content_type_count = 1});
    assert_int_equal(world->asked_count, asked_count);
    assert_string_equal(world->asked[0].machine_id, first_asked);
}

static void test_only_a_machine_that_fits_pulls(void **state)
{
    struct world *world = *state;

    add_workers(world);
    begins_pull(world,
                PULL("\"machineID\":\"" ID_A "\",", AND("X-Fleet", "MachineMetadata", "hostname=beta")), 1,
                ID_B);
    unit_answers(world, ANSWER("b"), NULL);
    assert_has(world, "\"resolvedBy\":[\"" ID_B "\"]");
    assert_lacks(world, "warning");

    ask(world, "POST", V1 "/pull", PULL("", AND("X-Fleet", "MachineID", "gamma")));
    assert_has(world, "its first machine will resolve the tag");
    applies(world, APPLY("1", ""), "created", "");
    ask(world, "POST", V1 "/pull", PULL("", AND("X-Fleet", "MachineID", "gamma")));
    assert_error(world, 409, "no machine that responds fits the unit");
}

static void test_workers_confirm_a_pull(void **state)
{
    struct world *world = *state;

    add_workers(world);
    begins_pull(world, PULL("", ""), 2, ID_A);
    unit_answers(world, ANSWER("a"), NULL);
    unit_answers(world, "{\"pending\":true}", NULL);
    assert_has(world, "\"pending\":true");
    begins_pull(world, PULL("\"machineID\":\"" ID_B "\",", ""), 1, ID_B);
    unit_answers(world, ANSWER("b"), NULL);
    assert_error(world, 409, "alpha has resolved the tag to " DIGEST("a") ", but beta to " DIGEST("b"));

    begins_pull(world, PULL("", ""), 2, ID_A);
    unit_answers(world, NULL, "no route");
    unit_answers(world, ANSWER("b"), NULL);
    assert_has(world, "only beta has named a digest; the pull has failed on alpha: no route");

    has_podman(world, ID_C);
    begins_pull(world, PULL("", ""), 2, ID_A);
    unit_answers(world, ANSWER("a"), NULL);
    unit_answers(world, ANSWER("b"), NULL);
    unit_answers(world, ANSWER("b"), NULL);
    assert_has(world, "\"resolvedBy\":[\"" ID_B "\",\"" ID_C "\"]");
}

static const char *digest_on(struct world *world, const char *machine_id)
{
    const struct registry_unit *unit = registry_unit(world->registry, WEB);

    return registry_digest_on(unit->content, unit->requirements, machine_id);
}

static void test_the_pull_of_one_worker_binds_only_that_worker(void **state)
{
    struct world *world = *state;

    add_workers(world);
    applies(world, APPLY("1", PULLED("a") BY(ID_A)), "created", DIGEST("a"));
    assert_has(world, "\"imageResolvedBy\":[\"" ID_A "\"]");
    assert_lacks(world, "\"ResolvedBy\"");
    applies(world, APPLY("1", PULLED("a") BY(ID_A)), "unchanged", DIGEST("a"));
    applies(world, APPLY("1", AND("X-Fleet", "Labels", "a=b")), "changed", DIGEST("a"));
    assert_string_equal(digest_on(world, ID_A), DIGEST("a"));
    assert_string_equal(digest_on(world, ID_B), "");
    applies(world, APPLY("1", PULLED("b") BY(ID_A) BY(ID_B)), "changed", DIGEST("b"));
    assert_string_equal(digest_on(world, ID_C), DIGEST("b"));
    ask(world, "GET", V1 "/history/" WEB, NULL);
    assert_has(world, "\"event\":\"resolved\",\"machineID\":\"" ID_B);
}

#define CONTAINER(unit, name, more)                                                                   \
    "{\"name\":\"" unit ".service\",\"apply\":true,\"desiredState\":\"loaded\",\"options\":[" OPTION( \
        "Container", "Image", "example.org/web:1") AND("Container", "ContainerName", name)            \
        AND("X-Fleet-Quadlet", "File", unit ".container") more "]}"
#define UNITS(list) "{\"units\":[" list "]}"

static void test_a_container_name_of_another_unit_is_named(void **state)
{
    static const struct {
        const char *body, *owner;
    } steps[] = {
        {UNITS(CONTAINER("a", "%p", "")), NULL},
        {UNITS(CONTAINER("a", "a", "")), NULL},
        {UNITS(CONTAINER("b", "a", "")), "ContainerName= as a.service"},
        {UNITS(CONTAINER("b", "a", "")), NULL}, /* It is unchanged. */
        {UNITS(CONTAINER("b", "b", "")), NULL},
        {UNITS(CONTAINER("a", "b", "") "," CONTAINER("b", "a", "")), NULL},
        {UNITS(CONTAINER("c", "a", "") ",{\"name\":\"b.service\",\"destroy\":true}"), NULL},
        {UNITS(CONTAINER("w@", "w-%i", AND("X-Fleet", "Replicas", "2"))), NULL},
        {UNITS(CONTAINER("w@", "%p-%i", AND("X-Fleet", "Replicas", "2"))), NULL},
        {UNITS(CONTAINER("x@", "w-%i", AND("X-Fleet", "Replicas", "1"))), "ContainerName= as w@.service"},
        {UNITS(CONTAINER("y", "w-2", "")), "ContainerName= as w@2.service"},
    };
    struct world *world = *state;

    for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
        ask(world, "POST", V1 "/units", steps[i].body);
        assert_has(world, "\"action\"");
        if (steps[i].owner != NULL)
            assert_has(world, steps[i].owner);
        else
            assert_lacks(world, "warnings");
    }
}

#define NEWEST(name) cmocka_unit_test_setup_teardown(name, world_setup_newest, world_teardown)

/* A machine chooses its own host name. */
static void test_no_host_name_hides_a_needed_service(void **state)
{
    Fleet__ServiceAddress item = FLEET__SERVICE_ADDRESS__INIT, *items[] = {&item};
    Fleet__AssignAddresses body = FLEET__ASSIGN_ADDRESSES__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    _cleanup_(strlist_done) struct strlist lines = {0};
    struct world *world = *state;
    const struct registry_unit *unit;

    set_setting(world, "service_network", "10.96.0.0/16");
    item.service = (char *)"pg";
    item.address = (char *)"10.96.0.2";
    body.addresses = items;
    body.n_addresses = 1;
    command.body_case = FLEET__COMMAND__BODY_ASSIGN_ADDRESSES;
    command.assign_addresses = &body;
    world_apply(world, &command);
    applies(world, APPLY("1", AND("X-Fleet", "Needs", "-pg")), "created", "");
    add_machine(world, ID_B, "PG.example.org", "10.0.0.2", 2);
    unit = registry_unit(world->registry, WEB);
    host_names_list(world->registry, unit, unit->content, &lines);
    assert_true(strlist_has(&lines, "pg:10.96.0.2"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        NEWEST(test_the_digest_stays_until_the_tag_is_changed_or_pulled),
        NEWEST(test_an_earlier_file_does_not_bring_its_old_digest_back),
        NEWEST(test_a_digest_does_not_outlast_an_edit_of_the_tag),
        NEWEST(test_a_container_name_of_another_unit_is_named),
        NEWEST(test_refusals),
        cmocka_unit_test(test_older_clusters_refuse_containers),
        NEWEST(test_older_clusters_refuse_built_images),
        NEWEST(test_a_machine_with_podman_pulls),
        NEWEST(test_only_a_machine_that_fits_pulls),
        NEWEST(test_workers_confirm_a_pull),
        NEWEST(test_the_pull_of_one_worker_binds_only_that_worker),
        cmocka_unit_test_setup_teardown(test_no_host_name_hides_a_needed_service, world_setup_newest,
                                        world_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
