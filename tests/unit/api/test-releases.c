/* SPDX-License-Identifier: Apache-2.0 */
/* Releases, and all that the role "releaser" can and cannot do. */
#include <config.h>

#include "base/alloc.h"
#include "fleetd/api/routes.h"
#include "raftstore/registry/clients.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/restore_points/points.h"
#include "raftstore/registry/state.h"
#include "tests/unit/support/api-world.h"

#define WEB       "web@.service"
#define MIGRATE   "migrate.service"
#define DIGEST(c) "sha256:" c "123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define SERIAL    "77"

/* No response to the releaser may have this word. */
#define HIDDEN "hidden"

#define CONTAINER(file, image) \
    "[Container]\nImage=example.org/" image "\n[X-Fleet-Quadlet]\nFile=" file ".container\n"
#define BY_CI "[X-Fleet]\nReleasedBy=ci\n"
#define WEB_FILE(image)                                                 \
    CONTAINER("web@", image)                                            \
    "[Service]\nEnvironment=PASSWORD=" HIDDEN "\n" BY_CI "Replicas=2\n" \
    "Conflicts=" HIDDEN ".service\n"
#define JOB_FILE(name)   CONTAINER(name, "shop:1") "[Service]\nType=oneshot\n" BY_CI "RunOnce=yes\n"
#define OTHER_FILE(name) CONTAINER(name, HIDDEN ":1") "[X-Fleet]\nReleasedBy=other\n"

static const struct access_caller ci = {.kind = ACCESS_CLIENT,
                                        .name = "ci",
                                        .serial = SERIAL,
                                        .role = PKI_ROLE_RELEASER},
                                  root = {.kind = ACCESS_LOCAL, .role = PKI_ROLE_ADMIN};

/* Returns 0 if the request waits. */
static unsigned send_as(struct world *world, const struct access_caller *caller, const char *method,
                        const char *resource, const char *body)
{
    _cleanup_(freep) char *path = xasprintf(V1 "/%.*s", (int)strcspn(resource, "?"), resource);
    const char *query = strchr(resource, '?');
    const unsigned before = world->answers;

    ask_raw(world, &(struct ask){method, path, query != NULL ? query + 1 : NULL, body, "application/json", 1,
                                 .caller = caller, .via = ID_A});
    return world->answers > before ? world->status : 0;
}

/* Applies pairs of a name and a file as the directory. */
static void apply(struct world *world, const char *directory, ...)
{
    json_t *units = json_array(), *body;
    _cleanup_(freep) char *text = NULL;
    const char *name;
    va_list ap;

    va_start(ap, directory);
    while ((name = va_arg(ap, const char *)) != NULL)
        json_array_append_new(units, json_pack("{s:s, s:b, s:i, s:s, s:o}", "name", name, "apply", 1,
                                               "folder", 0, "desiredState", "launched", "options",
                                               options_of(va_arg(ap, const char *))));
    va_end(ap);
    body = json_pack("{s:o, s:[s]}", "units", units, "folders", directory);
    text = json_dumps(body, 0);
    json_decref(body);
    if (send_as(world, &root, "POST", "units", text) != 200)
        fail_msg("%s", world->body);
}

static void found(struct world *world)
{
    static const uint8_t id[CLUSTER_ID_SIZE] = "0123456789abcde";
    Fleet__Authority authority = FLEET__AUTHORITY__INIT;
    Fleet__CreateCluster body = FLEET__CREATE_CLUSTER__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    authority.certificate = authority.private_key = (ProtobufCBinaryData){.len = 3, .data = (uint8_t *)"DER"};
    body.cluster_id = (ProtobufCBinaryData){.len = sizeof id, .data = (uint8_t *)id};
    body.authority = &authority;
    body.level = FEATURE_LEVEL;
    command.body_case = FLEET__COMMAND__BODY_CREATE_CLUSTER;
    command.create_cluster = &body;
    world_apply(world, &command);
}

static void add_client(struct world *world)
{
    Fleet__ClientCertificate body = FLEET__CLIENT_CERTIFICATE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.serial = (char *)SERIAL;
    body.name = (char *)"ci";
    body.role = PKI_ROLE_RELEASER;
    body.expires_wall_ms = UINT64_MAX / 2;
    body.certificate = (ProtobufCBinaryData){.len = 3, .data = (uint8_t *)"DER"};
    command.body_case = FLEET__COMMAND__BODY_ADD_CLIENT;
    command.add_client = &body;
    assert_int_equal(level_of_command(&command), FEATURE_LEVEL_RELEASES);
    world_apply(world, &command);
}

static int setup(void **state)
{
    const int r = world_setup(state);
    struct world *world = *state;

    found(world);
    add_machine(world, ID_A, "alpha", "10.0.0.1", 1);
    send_as(world, &root, "PATCH", "machines",
            "[{\"op\":\"add\",\"path\":\"/" ID_A "/metadata/podman\",\"value\":\"5.4.2\"}]");
    add_client(world);
    apply(world, "/shop", WEB, WEB_FILE("shop:1"), MIGRATE, JOB_FILE("migrate"), HIDDEN "-db.service",
          OTHER_FILE(HIDDEN "-db"), NULL);
    apply(world, "/" HIDDEN, HIDDEN "-app.service", OTHER_FILE(HIDDEN "-app"), NULL);
    world->secure = true;
    return r;
}

/* A text of the last response. The caller owns it. */
static char *member(const struct world *world, const char *key)
{
    json_t *json = json_loads(world->body, 0, NULL);
    char *text = xstrdup(json_string_value(json_object_get(json, key)));

    json_decref(json);
    assert_non_null(text);
    return text;
}

/* A machine resolves the tag for the job. Returns the ticket, which the caller owns. */
static char *pull(struct world *world, const char *tag, const char *digest)
{
    _cleanup_(freep) char *body =
                              xasprintf("{\"release\":true,\"unit\":\"" MIGRATE "\",\"tag\":\"%s\"}", tag),
                          *reply = xasprintf("{\"digest\":\"%s\"}", digest);

    if (send_as(world, &ci, "POST", "pull", body) != 0)
        fail_msg("%s", world->body);
    unit_answers(world, reply, NULL);
    return member(world, "ticket");
}

static unsigned commit(struct world *world, const char *tag, const char *digest, const char *ticket,
                       const char *more)
{
    _cleanup_(freep) char *body = xasprintf(
        "{\"tag\":\"%s\",\"ticket\":\"%s\",%s\"units\":[{\"name\":\"" MIGRATE "\",\"digest\":\"%s\"},"
        "{\"name\":\"" WEB "\",\"digest\":\"%s\",\"pulledFor\":\"" MIGRATE "\"}]}",
        tag, ticket, more, digest, digest);

    return send_as(world, &ci, "POST", "releases", body);
}

static void release(struct world *world, const char *tag, const char *digest)
{
    _cleanup_(freep) char *ticket = pull(world, tag, digest);

    if (commit(world, tag, digest, ticket, "") != 200)
        fail_msg("%s", world->body);
}

static void assert_release(struct world *world, const char *name, const char *tag, const char *digest)
{
    const struct registry_unit *unit = registry_unit(world->registry, name);
    const struct quadlet *quadlet = registry_requirements(unit, registry_wanted_content(unit))->quadlet;

    assert_string_equal(quadlet->release, tag);
    assert_string_equal(quadlet->digest, digest);
}

/* ---- releases ---- */

static void a_release_is_one_transaction(void **state)
{
    struct world *world = *state;
    const unsigned before = world->proposals;

    release(world, "v2", DIGEST("b"));
    assert_int_equal(world->proposals, before + 1);
    assert_has(world, "\"revision\":2");
    assert_release(world, WEB, "v2", DIGEST("b"));
    assert_release(world, MIGRATE, "v2", DIGEST("b"));
    send_as(world, &ci, "GET", "history/" WEB, NULL);
    assert_has(world, "\"release\":\"v2\",\"releaseNumber\":2,\"releaser\":\"client ci\"");

    release(world, "", DIGEST("b"));
    assert_lacks(world, "\"changed\"");
    release(world, "", DIGEST("c"));
    assert_release(world, WEB, "v2", DIGEST("c"));
    release(world, "v3", DIGEST("c"));
    assert_release(world, WEB, "v3", DIGEST("c"));
}

#define MARKED(name) CONTAINER(name, "wiki:3") "[Container]\nAutoUpdate=registry\n"
#define PULL_WIKI    "{\"release\":true,\"unit\":\"wiki.service\"}"

static void only_an_operator_releases_a_marked_container(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *ticket = NULL, *body = NULL;

    apply(world, "/wiki", "wiki.service", CONTAINER("wiki", "wiki:3"), NULL);
    assert_int_equal(send_as(world, &root, "POST", "pull", PULL_WIKI), 400);
    apply(world, "/wiki", "wiki.service", MARKED("wiki"), NULL);
    assert_int_equal(send_as(world, &ci, "POST", "pull", PULL_WIKI), 404);
    assert_int_equal(send_as(world, &root, "POST", "pull", PULL_WIKI), 0);
    unit_answers(world, "{\"digest\":\"" DIGEST("b") "\"}", NULL);
    ticket = member(world, "ticket");
    body = xasprintf(
        "{\"ticket\":\"%s\",\"units\":[{\"name\":\"wiki.service\",\"digest\":\"" DIGEST("b") "\"}]}", ticket);
    assert_int_equal(send_as(world, &ci, "POST", "releases", body), 404);
    assert_int_equal(send_as(world, &root, "POST", "releases", body), 200);

    apply(world, "/wiki", "wiki.service", MARKED("wiki"), "worker.service", MARKED("worker"), NULL);
    assert_release(world, "wiki.service", "3", DIGEST("b"));
    assert_release(world, "worker.service", "3", DIGEST("b"));
}

static void a_dry_run_changes_nothing(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *first = pull(world, "v2", DIGEST("b")), *second = pull(world, "v3", DIGEST("c"));

    assert_int_equal(commit(world, "v3", DIGEST("c"), second, "\"dryRun\":true,"), 200);
    assert_release(world, WEB, "", "");
    assert_int_equal(commit(world, "v2", DIGEST("b"), first, ""), 200);
}

static void apply_keeps_the_release_until_the_image_changes(void **state)
{
    struct world *world = *state;

    release(world, "v2", DIGEST("b"));
    apply(world, "/shop", WEB, WEB_FILE("shop:1"), MIGRATE, JOB_FILE("migrate"), NULL);
    assert_lacks(world, "\"changed\"");
    apply(world, "/shop", WEB, WEB_FILE("shop:1") "[Container]\nUser=1\n", NULL);
    assert_release(world, WEB, "v2", DIGEST("b"));
    /* An older "apply --pull", and the output of an earlier "cat". */
    apply(world, "/shop", WEB, WEB_FILE("shop:1") "[X-Fleet-Quadlet]\nDigest=" DIGEST("a") "\n", NULL);
    assert_has(world, "it keeps its release");
    apply(world, "/shop", WEB, WEB_FILE("shop:1") "[X-Fleet-Quadlet]\nRelease=v1\nDigest=" DIGEST("a") "\n",
          NULL);
    assert_release(world, WEB, "v2", DIGEST("b"));
    apply(world, "/shop", WEB, WEB_FILE("shop:1") "[X-Fleet-Quadlet]\nRelease=v2\nDigest=" DIGEST("c") "\n",
          NULL);
    assert_release(world, WEB, "v2", DIGEST("c"));
    apply(world, "/shop", WEB, WEB_FILE("shop:2"), NULL);
    assert_release(world, WEB, "", "");
}

static void a_new_unit_gets_the_release_of_its_application(void **state)
{
    struct world *world = *state;

    release(world, "v2", DIGEST("b"));
    apply(world, "/shop", MIGRATE, JOB_FILE("migrate"), "seed.service", JOB_FILE("seed"), "fixed.service",
          CONTAINER("fixed", "shop:1"), "next.service", CONTAINER("next", "shop:2") BY_CI, NULL);
    apply(world, "/staging", "copy.service", JOB_FILE("copy"), NULL);
    assert_release(world, "seed.service", "v2", DIGEST("b"));
    assert_release(world, "fixed.service", "", "");
    assert_release(world, "next.service", "", "");
    assert_release(world, "copy.service", "", "");
}

static void two_releases_end_on_the_later_one(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *a = pull(world, "a", DIGEST("a")), *b = pull(world, "b", DIGEST("b")),
                          *c = pull(world, "c", DIGEST("c"));

    assert_int_equal(commit(world, "a", DIGEST("a"), a, ""), 200);
    assert_int_equal(commit(world, "c", DIGEST("c"), c, ""), 200);
    assert_int_equal(commit(world, "b", DIGEST("b"), b, ""), 409);
    assert_has(world, "has overtaken this one");
    assert_release(world, WEB, "c", DIGEST("c"));
}

static void a_new_leader_lets_no_earlier_release_win(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *early = pull(world, "a", DIGEST("a")), *late = NULL;

    release(world, "b", DIGEST("b"));
    late = pull(world, "c", DIGEST("c"));
    api_yield(world->api);
    assert_int_equal(commit(world, "c", DIGEST("c"), late, ""), 409);
    assert_has(world, "\"not-pulled\"");
    free(pull(world, "a", DIGEST("a")));
    assert_int_equal(commit(world, "a", DIGEST("a"), early, ""), 409);
    assert_has(world, "since this release began");
    free(pull(world, "c", DIGEST("c")));
    assert_int_equal(commit(world, "c", DIGEST("c"), late, ""), 200);
}

/* The old leader has numbered its requests higher than the new one. */
static void the_tickets_of_an_old_leader_keep_their_order(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *own = pull(world, "c", DIGEST("c")),
                          *early = xasprintf("%.*s-900000", (int)strcspn(own, "-"), own),
                          *late = xasprintf("%.*s-900001", (int)strcspn(own, "-"), own);

    free(pull(world, "a", DIGEST("a")));
    free(pull(world, "b", DIGEST("b")));
    assert_int_equal(commit(world, "b", DIGEST("b"), late, ""), 200);
    assert_int_equal(commit(world, "a", DIGEST("a"), early, ""), 409);
    assert_int_equal(commit(world, "c", DIGEST("c"), own, ""), 200);
}

static void a_release_runs_a_job_again_but_starts_no_unloaded_unit(void **state)
{
    struct world *world = *state;
    const struct registry_unit *job = registry_unit(world->registry, MIGRATE);

    send_as(world, &root, "POST", "units",
            "{\"units\":[{\"name\":\"" WEB "\",\"desiredState\":\"inactive\"}]}");
    place(world, MIGRATE, ID_A);
    record_run(world, MIGRATE, "0123456789abcdef", FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED, 0);
    assert_int_equal(job->desired, UNIT_STATE_INACTIVE);
    release(world, "v2", DIGEST("b"));
    assert_int_equal(job->desired, UNIT_STATE_LAUNCHED);
    assert_int_equal(registry_wanted_state(registry_unit(world->registry, WEB)), UNIT_STATE_INACTIVE);
}

static void released_by_needs_a_tag(void **state)
{
    static const char *const images[] = {"Image=localhost/a:1",      "Image=a.org/a:1\nPull=never",
                                         "Image=a.org/a:${TAG}",     ("Image=a.org/a@" DIGEST("a")),
                                         "Image=oci-archive:/a.tar", "Rootfs=/a"};
    struct world *world = *state;

    world->secure = false;
    for (size_t i = 0; i <= ARRAY_SIZE(images); i++) {
        _cleanup_(freep) char *text =
            i < ARRAY_SIZE(images)
                ? xasprintf("[Container]\n%s\n[X-Fleet-Quadlet]\nFile=a.container\n" BY_CI, images[i])
                : xstrdup("[Service]\nExecStart=/bin/true\n" BY_CI);

        ask_json(world, "PUT", V1 "/units/a.service", json_pack("{s:o}", "options", options_of(text)));
        assert_error(world, 400, "ReleasedBy= needs a tag to resolve");
    }
}

/* ---- the role ---- */

static void a_releaser_chooses_only_the_tag(void **state)
{
    static const char *const tags[] = {"a/b",  "a:b", ("a@" DIGEST("a")), "../a", "-a", "a b", "a\\nb",
                                       "${A}", "%i"};
    struct world *world = *state;
    _cleanup_(freep) char *ticket = pull(world, "v2", DIGEST("b"));

    for (size_t i = 0; i < ARRAY_SIZE(tags); i++) {
        _cleanup_(freep) char *body =
            xasprintf("{\"release\":true,\"unit\":\"" WEB "\",\"tag\":\"%s\"}", tags[i]);

        assert_int_equal(send_as(world, &ci, "POST", "pull", body), 400);
        assert_int_equal(commit(world, tags[i], DIGEST("b"), ticket, ""), 400);
    }
    assert_int_equal(send_as(world, &ci, "POST", "pull", "{\"image\":\"example.org/other:1\"}"), 403);
    assert_int_equal(send_as(world, &ci, "POST", "pull",
                             "{\"release\":true,\"unit\":\"" WEB "\",\"image\":\"a.org/b:1\"}"),
                     400);
    /* No machine has named this digest, or has named it for this tag. */
    assert_int_equal(commit(world, "v2", DIGEST("c"), ticket, ""), 409);
    assert_int_equal(commit(world, "v3", DIGEST("b"), ticket, ""), 409);
    assert_int_equal(commit(world, "v2", DIGEST("b"), "999999-1", ""), 400);
    /* The members of POST /units mean nothing here. */
    assert_int_equal(commit(world, "v2", DIGEST("b"), ticket, "\"prune\":true,\"allAtOnce\":true,"), 200);
    assert_false(registry_newest_revision(registry_unit(world->registry, WEB))->at_once);
    /* The operator has chosen another repository since the pull. */
    apply(world, "/shop", WEB, WEB_FILE("moved:1"), NULL);
    assert_int_equal(commit(world, "v2", DIGEST("b"), ticket, ""), 409);
}

static unsigned step(struct world *world, const char *action, unsigned revision)
{
    _cleanup_(freep) char *body =
        xasprintf("{\"action\":\"%s\",\"toRevision\":%u,\"units\":[\"" WEB "\"]}", action, revision);

    return send_as(world, &ci, "POST", "rollouts", body);
}

static void a_releaser_rolls_back_only_among_releases(void **state)
{
    struct world *world = *state;

    apply(world, "/shop", WEB, WEB_FILE("shop:1") "[Container]\nReadOnly=yes\n", NULL);
    release(world, "v3", DIGEST("b"));
    release(world, "v4", DIGEST("c"));
    assert_int_equal(step(world, "pause", 0), 403);
    assert_int_equal(step(world, "resume", 0), 403);
    assert_int_equal(step(world, "rollback", 1), 403);
    assert_has(world, "revision 1 has another unit file");
    assert_int_equal(step(world, "rollback", 3), 204);
    assert_release(world, WEB, "v3", DIGEST("b"));
    assert_int_equal(step(world, "rollback", 2), 204);
}

static unsigned undo(struct world *world, const char *members)
{
    char id[REGISTRY_SET_KEY_SIZE];
    _cleanup_(freep) char *body = NULL;

    registry_set_key(registry_unit(world->registry, WEB)->set, id);
    body = xasprintf("{%s\"application\":\"%s\"}", members, id);
    return send_as(world, &ci, "POST", "rollbacks", body);
}

static void fail_point(struct world *world, const char *reason)
{
    const struct registry_point *point = registry_open_points(world->registry);
    Fleet__ChangePoint body = FLEET__CHANGE_POINT__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.id = point->id;
    body.from = point->phase;
    body.to = POINT_ENDED;
    body.reason = (char *)reason;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_POINT;
    command.change_point = &body;
    world_apply(world, &command);
}

static unsigned get_newest_point(struct world *world)
{
    _cleanup_(freep) char *resource =
        xasprintf("restore-points?id=%" PRIu64, registry_points(world->registry)->prev->id);

    return send_as(world, &ci, "GET", resource, NULL);
}

static void a_releaser_follows_only_its_own_update_in_one_stop(void **state)
{
    static const struct {
        const char *reason;
        bool is_shown;
    } texts[] = {
        {"cannot prepare web@1.service: no such image", true},
        {"cannot prepare " HIDDEN "-db.service: no such image", false},
        {"cannot copy /var/lib/" HIDDEN ": no such image", false},
    };
    struct world *world = *state;

    apply(world, "/shop", WEB, WEB_FILE("shop:1") "RollbackWithState=yes\n", HIDDEN "-db.service",
          OTHER_FILE(HIDDEN "-db") "RollbackWithState=yes\n", NULL);
    assert_null(registry_points(world->registry));
    for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
        release(world, "v2", DIGEST("a"));
        assert_has(world, "\"restorePoint\"");
        fail_point(world, texts[i].reason);
        assert_int_equal(get_newest_point(world), 200);
        assert_has(world, "\"outcome\":\"aborted\"");
        assert_int_equal(strstr(world->body, "no such image") != NULL, texts[i].is_shown);
        assert_lacks(world, HIDDEN);
    }
    release(world, "v2", DIGEST("a"));
    assert_int_equal(undo(world, "\"withState\":true,"), 403);
    assert_int_equal(undo(world, ""), 200);
    assert_lacks(world, HIDDEN);

    apply(world, "/shop", HIDDEN "-db.service",
          OTHER_FILE(HIDDEN "-db") "RollbackWithState=yes\n[Container]\nUser=1\n", NULL);
    assert_non_null(registry_open_points(world->registry));
    get_newest_point(world);
    assert_has(world, "\"restorePoints\":[]");
    assert_int_equal(undo(world, ""), 403);
}

static void a_warning_quotes_only_the_releasers_own_files(void **state)
{
    static const struct {
        const char *lines, *secret;
    } rows[] = {
        {"Announce=4711\n[Container]\nNetwork=host\n", "4711"},
        {"[Container]\nNetwork=backstage\n", "backstage"},
        {"RollbackExclude=volume:archive\n", "archive"},
    };

    for (size_t i = 0; i < 2 * ARRAY_SIZE(rows); i++) {
        const bool is_own = i % 2 == 1;
        _cleanup_(freep) char *file = xasprintf(CONTAINER("cache", "cache:1") "[X-Fleet]\nReleasedBy=%s\n%s",
                                                is_own ? "ci" : "other", rows[i / 2].lines);
        struct world *world;

        setup((void **)&world);
        apply(world, "/shop", WEB, WEB_FILE("shop:1") "RollbackWithState=yes\n", "cache.service", file, NULL);
        release(world, "v2", DIGEST("a"));
        if ((strstr(world->body, rows[i / 2].secret) != NULL) != is_own ||
            (!is_own && strstr(world->body, "only an operator can read a warning") == NULL))
            fail_msg("case %zu: %s", i, world->body);
        world_teardown((void **)&world);
    }
}

static void a_releaser_undoes_only_its_own_releases(void **state)
{
    struct world *world = *state;

    release(world, "v2", DIGEST("a"));
    /* An operator changes only the digest. To state that user's name gives no right. */
    apply(world, "/shop", WEB, WEB_FILE("shop:1") "[X-Fleet-Quadlet]\nRelease=v2\nDigest=" DIGEST("b") "\n",
          NULL);
    assert_int_equal(undo(world, "\"source\":{\"login\":\"uid 0 on alpha\"},"), 403);
    assert_has(world, "release 3 is another user's");
    assert_int_equal(step(world, "rollback", 2), 403);
    assert_has(world, "revision 3 is another user's");
    release(world, "v4", DIGEST("c"));
    send_as(world, &ci, "GET", "releases?newest=yes", NULL);
    assert_has(world, "\"kind\":\"release\"");
    assert_has(world, "\"tag\":\"v4\"");
    assert_int_equal(undo(world, "\"release\":2,"), 403);
    assert_int_equal(undo(world, ""), 200);
    assert_release(world, WEB, "v2", DIGEST("b"));
    assert_release(world, MIGRATE, "v4", DIGEST("c"));
    assert_int_equal(undo(world, ""), 403);

    apply(world, "/shop", HIDDEN "-db.service", OTHER_FILE(HIDDEN "-db") "[Container]\nUser=1\n", NULL);
    send_as(world, &ci, "GET", "releases", NULL);
    assert_has(world, "\"number\":5");
    assert_lacks(world, "\"number\":6");
    assert_lacks(world, HIDDEN);
}

static void a_releaser_rolls_no_release_past_its_canary(void **state)
{
    struct world *world = *state;

    apply(world, "/shop", WEB, WEB_FILE("shop:1") "UpdateCanary=1\n", NULL);
    release(world, "v3", DIGEST("b"));
    release(world, "v4", DIGEST("c"));
    assert_int_equal(step(world, "rollback", 3), 403);
    assert_has(world, "UpdateCanary=");
    assert_release(world, WEB, "v4", DIGEST("c"));
}

static void operator_step(struct world *world, const char *action)
{
    _cleanup_(freep) char *body = xasprintf("{\"action\":\"%s\",\"units\":[\"" WEB "\"]}", action);

    assert_int_equal(send_as(world, &root, "POST", "rollouts", body), 204);
}

static void a_releaser_rolls_out_no_paused_file(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *ticket = NULL;

    release(world, "v2", DIGEST("a"));
    operator_step(world, "pause");
    release(world, "v3", DIGEST("b"));
    apply(world, "/shop", WEB, WEB_FILE("shop:1") "[Container]\nReadOnly=yes\n", NULL);
    release(world, "v5", DIGEST("c"));
    operator_step(world, "pause");
    ticket = pull(world, "v6", DIGEST("d"));
    assert_int_equal(commit(world, "v6", DIGEST("d"), ticket, ""), 409);
    assert_has(world, "a changed unit file is paused");
    assert_int_equal(step(world, "rollback", 4), 409);
    operator_step(world, "resume");
    assert_int_equal(commit(world, "v6", DIGEST("d"), ticket, ""), 200);
}

#define WORKER      "worker.service"
#define WORKER_FILE CONTAINER("worker", "worker:1") BY_CI
#define CHANGED     "[Container]\nReadOnly=yes\n"

static unsigned newest_of(const struct world *world, const char *name)
{
    return registry_newest_revision(registry_unit(world->registry, name))->number;
}

/* The unit was healthy with its present file, and waits with this one for a release of WEB. */
static void waits_with(struct world *world, const char *name, const char *file)
{
    ((struct registry_revision *)registry_newest_revision(registry_unit(world->registry, name)))->healthy =
        true;
    apply(world, "/shop", name, file, NULL);
    release(world, "v2", DIGEST("b"));
    world->scheduler.waiting = name;
}

static unsigned roll_back_group(struct world *world, const struct access_caller *caller, const char *units,
                                unsigned to)
{
    _cleanup_(freep) char *body = xasprintf(
        "{\"action\":\"rollback\",\"group\":true,\"warnings\":true,\"toRevision\":%u,\"units\":[\"%s\"]}", to,
        units);

    return send_as(world, caller, "POST", "rollouts", body);
}

static void a_waiting_unit_goes_back_once(void **state)
{
    struct world *world = *state;

    apply(world, "/shop", WORKER, WORKER_FILE "UpdateWatchSec=1\n", NULL);
    waits_with(world, WORKER, WORKER_FILE);
    waits_with(world, WORKER, WORKER_FILE CHANGED);
    assert_int_equal(roll_back_group(world, &root, WEB, 1), 200);
    assert_has(world, "\"alsoRolledBack\":[\"" WORKER "\"]");
    assert_string_equal(registry_newest_revision(registry_unit(world->registry, WORKER))->message,
                        "back to revision 2");
    registry_unit(world->registry, WORKER)->revisions[2].reason = ""; /* No text decides. */
    for (unsigned to = 0; to <= 2; to += 2) {
        assert_int_equal(roll_back_group(world, &root, WORKER, to), 200);
        assert_has(world, "already rolled back");
        assert_int_equal(newest_of(world, WORKER), 4);
    }
    registry_unit(world->registry, WEB)->revisions[1].healthy = true;
    roll_back_group(world, &root, WORKER "\",\"" WEB, 0);
    assert_int_equal(newest_of(world, WORKER), 5);
}

static void resume_warns_of_a_unit_that_went_back(void **state)
{
    struct world *world = *state;
    Fleet__RolloutChange done = FLEET__ROLLOUT_CHANGE__INIT, *list = &done;
    Fleet__ChangeRollouts steps = FLEET__CHANGE_ROLLOUTS__INIT;

    apply(world, "/shop", WORKER, WORKER_FILE, NULL);
    waits_with(world, WORKER, WORKER_FILE CHANGED);
    assert_int_equal(roll_back_group(world, &root, WEB, 1), 200);
    assert_int_equal(send_as(world, &root, "POST", "rollouts",
                             "{\"action\":\"resume\",\"group\":true,\"units\":[\"" WEB "\"]}"),
                     200);
    assert_has(world, "\"resumed\":[\"" WEB "\"]");
    done.unit = WORKER;
    done.revision = 3;
    done.step = FLEET__ROLLOUT_STEP__ROLLOUT_STEP_DONE;
    steps.changes = &list;
    steps.n_changes = 1;
    assert_int_equal(registry_apply_change_rollouts(world->registry, &steps), 0);
    assert_int_equal(send_as(world, &root, "POST", "rollouts",
                             "{\"action\":\"resume\",\"group\":true,\"units\":[\"" WORKER "\"]}"),
                     200);
    assert_has(world, "revision 2 is not resumed");
    assert_has(world, "\"resumed\":[]");
    assert_int_equal(
        send_as(world, &root, "POST", "rollouts", "{\"action\":\"resume\",\"units\":[\"" WORKER "\"]}"), 400);
}

static void an_older_client_is_warned_of_a_waiting_unit(void **state)
{
    struct world *world = *state;

    apply(world, "/shop", WORKER, WORKER_FILE, NULL);
    waits_with(world, WORKER, WORKER_FILE CHANGED);
    assert_int_equal(send_as(world, &root, "POST", "rollouts",
                             "{\"action\":\"rollback\",\"warnings\":true,\"toRevision\":1,\"units\":[\"" WEB
                             "\"]}"),
                     200);
    assert_has(world, "not rolling back " WORKER);
    assert_int_equal(newest_of(world, WORKER), 2);
}

static void a_waiting_unit_that_the_checks_refuse_is_named(void **state)
{
    struct world *world = *state;

    apply(world, "/shop", "x.service", OTHER_FILE("x"), WORKER, WORKER_FILE "MachineOf=x.service\n", NULL);
    waits_with(world, WORKER, WORKER_FILE "MachineOf=x.service\n");
    apply(world, "/shop", "x.service", OTHER_FILE("x") "MachineOf=" WORKER "\n", WORKER, WORKER_FILE, NULL);
    assert_int_equal(roll_back_group(world, &root, WEB, 1), 200);
    assert_has(world, "not rolling back " WORKER);
    assert_has(world, "cycle");
    assert_int_equal(newest_of(world, WORKER), 2);
    assert_int_equal(newest_of(world, WEB), 3);
}

static void a_waiting_unit_gives_a_releaser_no_rights(void **state)
{
    struct world *world = *state;

    waits_with(world, HIDDEN "-db.service", OTHER_FILE(HIDDEN "-db") CHANGED);
    assert_int_equal(roll_back_group(world, &ci, WEB, 1), 200);
    assert_has(world, "not rolling back a co-located unit");
    assert_lacks(world, HIDDEN);
    assert_int_equal(newest_of(world, HIDDEN "-db.service"), 2);

    apply(world, "/shop", WORKER, WORKER_FILE, NULL);
    waits_with(world, WORKER, WORKER_FILE CHANGED);
    assert_int_equal(roll_back_group(world, &ci, WEB, 1), 200);
    assert_has(world, "revision 1 has another unit file");
    assert_int_equal(newest_of(world, WORKER), 2);
}

static void revocation_ends_a_request_that_waits(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *ticket = pull(world, "v2", DIGEST("b"));

    assert_int_equal(send_as(world, &ci, "GET", "journal/web@1.service", NULL), 200);
    assert_int_equal(send_as(world, &ci, "POST", "pull", "{\"release\":true,\"unit\":\"" WEB "\"}"), 0);
    assert_int_equal(send_as(world, &root, "DELETE", "client-certificates/ci", NULL), 204);
    unit_answers(world, "{\"digest\":\"" DIGEST("c") "\"}", NULL);
    assert_error(world, 403, "the certificate 77 of client ci was revoked");
    assert_int_equal(commit(world, "v2", DIGEST("b"), ticket, ""), 403);
}

static void a_unit_without_the_name_is_gone(void **state)
{
    struct world *world = *state;

    assert_int_equal(send_as(world, &ci, "GET", "units/web@1.service", NULL), 200);
    apply(world, "/shop", WEB, WEB_FILE("shop:1") "ReleasedBy=\nReleasedBy=other\n", NULL);
    assert_int_equal(send_as(world, &ci, "GET", "units/web@1.service", NULL), 404);
    assert_int_equal(step(world, "rollback", 1), 404);
}

/* The routes of a releaser. A body has "%s" for a unit. NULL: the route has no body. */
static const struct {
    const char *method, *resource;
    bool item;
    const char *body;
} allowed[] = {
    {"GET", "applications", false, NULL},
    {"GET", "applications", true, NULL},
    {"GET", "history", true, NULL},
    {"GET", "journal", true, NULL},
    {"POST", "journals", false, "{\"units\":[\"%s\"],\"follow\":[\"*\"],\"fields\":\"all\"}"},
    {"GET", "level", false, NULL},
    {"GET", "machines", false, NULL},
    {"POST", "pull", false, "{\"release\":true,\"unit\":\"%s\"}"},
    {"GET", "releases", false, NULL},
    {"POST", "releases", false, "{\"ticket\":\"1-1\",\"units\":[{\"name\":\"%s\"}]}"},
    {"GET", "restore-points", false, NULL},
    {"POST", "rollbacks", false, "{\"application\":\"%s\"}"},
    {"GET", "rollouts", false, NULL},
    {"GET", "rollouts", true, NULL},
    {"POST", "rollouts", false, "{\"action\":\"rollback\",\"UNITS\":[\"%s\"]}"},
    {"GET", "state", false, NULL},
    {"GET", "state", true, NULL},
    {"GET", "status", true, NULL},
    {"POST", "statuses", false, "{\"units\":[\"%s\"]}"},
    {"GET", "survival", true, NULL},
    {"GET", "application-status", true, NULL},
    {"GET", "units", false, NULL},
    {"GET", "units", true, NULL},
    {"POST", "urls", false, "{\"units\":[\"%s\"]}"},
    {"GET", "urls", true, NULL},
    {"POST", "urls", true, "{}"},
    {"POST", "wait", false, "{\"units\":[\"%s\"],\"timeoutMs\":0}"},
};

/* Tries the route on the unit. Each host that is asked tells all that it could know. */
static unsigned try_route(struct world *world, const struct api_route *route, const char *format,
                          const char *name, const char *query)
{
    _cleanup_(freep) char *path =
        xasprintf("%s%s%s%s", route->resource, route->item ? "/" : "", route->item ? name : "", query);
    const char *mark = format != NULL ? strstr(format, "%s") : NULL;
    _cleanup_(freep) char *body =
        mark != NULL ? xasprintf("%.*s%s%s", (int)(mark - format), format, name, mark + 2) : NULL;
    const unsigned before = world->answers;

    send_as(world, &ci, route->method->name, path,
            body != NULL || streq(route->method->name, "GET") ? body : "{}");
    while (world->asked_count > 0)
        unit_answers(world,
                     "{\"processes\":[{\"pid\":1,\"command\":\"podman --creds=" HIDDEN
                     "\"}],\"unit\":{\"triggeredBy\":"
                     "[\"" HIDDEN ".timer\"]},\"entries\":[{\"MESSAGE\":\"a\",\"_CMDLINE\":\"" HIDDEN
                     "\",\"OBJECT_CMDLINE\":\"" HIDDEN "\",\"COREDUMP_ENVIRON\":\"" HIDDEN "\"}]}",
                     NULL);
    assert_int_equal(world->answers, before + 1);
    return world->status;
}

static void check_allowed(struct world *world, const struct api_route *route, const char *body)
{
    static const char *const queries[] = {"", "?revision=1&past=yes&lost=yes", "?stale=yes"};
    const bool is_application = streq(route->resource, "applications") ||
                                streq(route->resource, "rollbacks") || streq(route->resource, "survival") ||
                                streq(route->resource, "application-status");
    char own[REGISTRY_SET_KEY_SIZE], other[REGISTRY_SET_KEY_SIZE];
    _cleanup_(freep) char *missing = NULL;

    registry_set_key(registry_unit(world->registry, WEB)->set, own);
    registry_set_key(registry_unit(world->registry, HIDDEN "-app.service")->set, other);
    for (size_t i = 0; i < ARRAY_SIZE(queries); i++) {
        const unsigned status = try_route(world, route, body, is_application ? own : MIGRATE, queries[i]);

        /* The releaser has made no release that it could undo. */
        if ((status == 403) != streq(route->resource, "rollbacks") || status == 404 ||
            strstr(world->body, HIDDEN) != NULL)
            fail_msg("%s %s%s: %s", route->method->name, route->resource, queries[i], world->body);
    }
    if (!route->item && body == NULL)
        return;
    /* The unit of another client is like one that does not exist. */
    assert_int_equal(try_route(world, route, body, HIDDEN "-no.service", ""), 404);
    missing = xstrdup(world->body);
    assert_int_equal(try_route(world, route, body, is_application ? other : HIDDEN "-db.service", ""), 404);
    if (strstr(world->body, "-db.") != NULL)
        memcpy(strstr(world->body, "-db."), "-no.", 4);
    assert_string_equal(world->body, missing);
}

/* A new route is closed to releasers until it is in the table above. */
static void every_route_keeps_a_releaser_to_its_units(void **state)
{
    struct world *world = *state;
    struct api_route route;
    size_t count = 0;

    world->hosts_lie = true;
    place(world, MIGRATE, ID_A);
    place(world, HIDDEN "-db.service", ID_A);
    apply(world, "/shop", MIGRATE,
          JOB_FILE("migrate") "Needs=" HIDDEN "-job.service\n[Service]\nEnvironment=A=" HIDDEN "\n",
          HIDDEN "-job.service", "[Service]\nType=oneshot\nExecStart=/bin/true\n[X-Fleet]\nRunOnce=yes\n",
          NULL);
    for (size_t i = 0; api_route_each(i, &route); i++) {
        size_t row = 0;

        while (row < ARRAY_SIZE(allowed) &&
               !(streq(allowed[row].method, route.method->name) &&
                 streq(allowed[row].resource, route.resource) && allowed[row].item == route.item))
            row++;
        if (row < ARRAY_SIZE(allowed))
            check_allowed(world, &route, allowed[row].body);
        else if (try_route(world, &route, NULL, MIGRATE, "") != 403)
            fail_msg("a releaser can use %s %s, and this test does not know that", route.method->name,
                     route.resource);
        count += row < ARRAY_SIZE(allowed);
    }
    assert_int_equal(count, ARRAY_SIZE(allowed));
}

static void a_releaser_gets_no_entry_hosts(void **state)
{
    struct world *world = *state;

    apply(world, "/proxy", "proxy.service",
          "[Service]\nExecStart=/bin/proxy\nLoadCredential=fleet.routes\n[X-Fleet]\nAnnounce=http:80\n",
          NULL);
    place(world, "proxy.service", ID_A);
    fake_scheduler_report(&world->scheduler, "proxy.service", ID_A, "active", true);
    assert_int_equal(send_as(world, &root, "PATCH", "machines",
                             "[{\"op\":\"add\",\"path\":\"/" ID_A "/metadata/outer_ipv4\","
                             "\"value\":{\"value\":\"203.0.113.1\"}}]"),
                     204);
    assert_int_equal(send_as(world, &root, "GET", "urls/" WEB, NULL), 200);
    assert_has(world, "203.0.113.1");
    assert_int_equal(send_as(world, &ci, "GET", "urls/" WEB, NULL), 200);
    assert_lacks(world, "203.0.113.1");
}

static void a_releaser_compares_only_the_urls_of_its_application(void **state)
{
    struct world *world = *state;

    assert_int_equal(
        send_as(world, &root, "PATCH", "settings", "{\"settings\":{\"service_network\":\"10.96.0.0/16\"}}"),
        200);
    apply(world, "/shop", HIDDEN "-db.service",
          OTHER_FILE(HIDDEN "-db") "Announce=80\nPublish=http://shop.test\n", NULL);
    apply(world, "/" HIDDEN, HIDDEN "-site.service",
          OTHER_FILE(HIDDEN "-site") "Announce=81\nNeeds=" MIGRATE "\nPublish=http://" HIDDEN ".test\n",
          NULL);
    assert_int_equal(send_as(world, &root, "POST", "urls", "{\"units\":[\"" MIGRATE "\"]}"), 200);
    assert_has(world, HIDDEN ".test");
    assert_int_equal(send_as(world, &ci, "POST", "urls",
                             "{\"units\":[\"" MIGRATE "\"],\"unchanged\":[\"" HIDDEN "-site.service\"]}"),
                     200);
    assert_has(world, "http://shop.test");
    assert_has(world, "only an operator sees the cause");
    assert_lacks(world, HIDDEN);
    assert_lacks(world, "hash");
    assert_int_equal(send_as(world, &ci, "POST", "urls", "{\"credential\":\"a\"}"), 403);
    assert_int_equal(send_as(world, &ci, "POST", "urls", "{\"machines\":[\"" ID_A "\"]}"), 403);
}

static void an_application_tells_nothing_of_other_units(void **state)
{
    struct world *world = *state;

    fake_scheduler_status(&world->scheduler, HIDDEN "-db.service", OUTCOME_FAILED, ID_A, "it prints " HIDDEN);
    assert_int_equal(send_as(world, &root, "PUT", "notices/backup",
                             "{\"unit\":\"" HIDDEN "-db.service\",\"text\":\"saved to " HIDDEN "\"}"),
                     204);
    send_as(world, &root, "GET", "applications?name=shop", NULL);
    assert_has(world, "it prints " HIDDEN);
    assert_has(world, "saved to " HIDDEN);
    send_as(world, &ci, "GET", "applications?name=shop", NULL);
    assert_lacks(world, HIDDEN);
    assert_has(world, "\"reason\":\"another unit is degraded\"");
}

/* The units have the names of a Compose project, whose titles are short. */
static void a_releaser_gets_true_verdicts_without_names(void **state)
{
    struct world *world = *state;
    char id[REGISTRY_SET_KEY_SIZE], text[] = HIDDEN;
    struct problem outage = {PROBLEM_SITE_DOWN, "blog-" HIDDEN ".service", "", .reason = text,
                             .advice = text};
    _cleanup_(freep) char *survival = NULL, *status = NULL;

    assert_int_equal(
        send_as(world, &root, "PATCH", "settings", "{\"settings\":{\"service_network\":\"10.96.0.0/16\"}}"),
        200);
    add_machine(world, ID_B, "beta", "10.0.0.2", 2);
    apply(world, "/blog", "blog-job.service", JOB_FILE("blog-job"), outage.unit,
          OTHER_FILE("blog-" HIDDEN) "Announce=80\nPublish=http://blog.test\n", "blog-proxy.service",
          "[Service]\nExecStart=/bin/true\nLoadCredential=fleet.routes\n", NULL);
    registry_set_key(registry_unit(world->registry, outage.unit)->set, id);
    survival = xasprintf("survival/%s", id);
    status = xasprintf("application-status/%s", id);
    assert_int_equal(send_as(world, &root, "GET", survival, NULL), 200);
    assert_has(world, ": " HIDDEN " has no active instance");
    assert_int_equal(send_as(world, &ci, "GET", survival, NULL), 200);
    assert_has(world, ": another unit has no active instance");

    place(world, "blog-proxy.service", ID_A);
    fake_scheduler_report(&world->scheduler, outage.unit, ID_A, "active", true);
    fake_scheduler_report(&world->scheduler, "blog-proxy.service", ID_A, "active", true);
    world->scheduler.problems[PROBLEM_SITE_DOWN] = &outage;
    assert_int_equal(send_as(world, &ci, "GET", status, NULL), 200);
    assert_has(world, "\"site\":\"down\"");
    assert_has(world, "\"why\":\"only an operator sees the cause\"");
    assert_lacks(world, HIDDEN);
}

/* An echo must not tell which of the names exist. */
static void a_message_finds_no_unit(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *ticket = pull(world, "v2", DIGEST("b"));

    commit(world, "v2", DIGEST("b"), ticket,
           "\"message\":\"" HIDDEN "-db.service: (none.service), web@1.service.\",");
    send_as(world, &ci, "GET", "history/" WEB, NULL);
    assert_has(world, "\"another unit: (another unit), web@1.service.\"");
}

static void a_long_message_is_cut(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *ticket = pull(world, "v2", DIGEST("b")),
                          *message = xasprintf("\"message\":\"%05000d\",", 0);

    commit(world, "v2", DIGEST("b"), ticket, message);
    assert_int_equal(strlen(registry_newest_revision(registry_unit(world->registry, WEB))->message), 1024);
}

#define SHOP(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        SHOP(a_release_is_one_transaction),
        SHOP(only_an_operator_releases_a_marked_container),
        SHOP(a_dry_run_changes_nothing),
        SHOP(apply_keeps_the_release_until_the_image_changes),
        SHOP(a_new_unit_gets_the_release_of_its_application),
        SHOP(two_releases_end_on_the_later_one),
        SHOP(a_new_leader_lets_no_earlier_release_win),
        SHOP(the_tickets_of_an_old_leader_keep_their_order),
        SHOP(a_release_runs_a_job_again_but_starts_no_unloaded_unit),
        SHOP(released_by_needs_a_tag),
        SHOP(a_releaser_chooses_only_the_tag),
        SHOP(a_releaser_rolls_back_only_among_releases),
        cmocka_unit_test(a_warning_quotes_only_the_releasers_own_files),
        SHOP(a_releaser_undoes_only_its_own_releases),
        SHOP(a_releaser_follows_only_its_own_update_in_one_stop),
        SHOP(a_releaser_rolls_no_release_past_its_canary),
        SHOP(a_releaser_rolls_out_no_paused_file),
        SHOP(a_waiting_unit_goes_back_once),
        SHOP(resume_warns_of_a_unit_that_went_back),
        SHOP(an_older_client_is_warned_of_a_waiting_unit),
        SHOP(a_waiting_unit_that_the_checks_refuse_is_named),
        SHOP(a_waiting_unit_gives_a_releaser_no_rights),
        SHOP(revocation_ends_a_request_that_waits),
        SHOP(a_unit_without_the_name_is_gone),
        SHOP(every_route_keeps_a_releaser_to_its_units),
        SHOP(a_releaser_gets_no_entry_hosts),
        SHOP(a_releaser_compares_only_the_urls_of_its_application),
        SHOP(an_application_tells_nothing_of_other_units),
        SHOP(a_releaser_gets_true_verdicts_without_names),
        SHOP(a_message_finds_no_unit),
        SHOP(a_long_message_is_cut),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
