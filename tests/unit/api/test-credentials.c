/* SPDX-License-Identifier: Apache-2.0 */
/* /credentials, the credentials in POST /units, and what snapshots, backups and shares have of them. */
#include <config.h>

#include "base/alloc.h"
#include "fleetd/api/request_id.h"
#include "fleetd/scheduler/credentials.h"
#include "protocol/base64.h"
#include "raftstore/registry/credentials.h"
#include "tests/unit/support/api-world.h"

#define SECRET "correct-horse"

#define SERVICE(name, value) "," OPTION("Service", name, value)
#define FLEET(name, value)   "," OPTION("X-Fleet", name, value)
#define USES(name)           SERVICE("LoadCredential", name)

static int setup(void **state)
{
    const int r = world_setup_newest(state);
    struct world *world = *state;

    world->secure = true;
    add_machine(world, ID_A, "host-a", "10.0.0.1", 1);
    add_machine(world, ID_B, "host-b", "10.0.0.2", 2);
    return r;
}

static void ask_as(struct world *world, enum pki_role role, struct ask ask)
{
    const struct access_caller caller = {.kind = ACCESS_LOCAL, .uid = 1000, .role = role};

    if (ask.caller == NULL)
        ask.caller = &caller;
    ask.content_type = "application/json";
    ask.content_type_count = 1;
    world->status = 0;
    ask_raw(world, &ask);
    if (world->status != 0 && world->body != NULL)
        assert_lacks(world, SECRET);
}

static void call(struct world *world, const char *method, const char *path, const char *query,
                 const char *body)
{
    ask_as(world, PKI_ROLE_ADMIN, (struct ask){.method = method, .path = path, .query = query, .body = body});
}

/* 'more': further members of the body, each after a comma. */
static void set_as(struct world *world, enum pki_role role, const char *name, const char *value,
                   const char *more)
{
    _cleanup_(freep) char *path = xasprintf(V1 "/credentials/%s", name),
                          *text = base64_from_bytes(value, strlen(value)),
                          *body = xasprintf("{\"value\":\"%s\"%s}", text, more);

    ask_as(world, role, (struct ask){.method = "PUT", .path = path, .body = body});
}

static void set(struct world *world, const char *name, const char *value, const char *more)
{
    set_as(world, PKI_ROLE_ADMIN, name, value, more);
    assert_int_equal(world->status, 200);
}

static void apply(struct world *world, const char *name, const char *options)
{
    _cleanup_(freep) char *body = xasprintf(
        "{\"units\":[{\"name\":\"%s\",\"apply\":true,\"desiredState\":\"launched\",\"options\":[%s%s]}]}",
        name, OPTION("Service", "ExecStart", "/bin/work"), options);

    call(world, "POST", V1 "/units", NULL, body);
}

static const struct registry_unit *unit(const struct world *world, const char *name)
{
    return registry_unit(world->registry, name);
}

static unsigned revision(const struct world *world, const char *name)
{
    return registry_newest_revision(unit(world, name))->number;
}

static void rollout_step(struct world *world, const char *name, Fleet__RolloutStep step)
{
    Fleet__RolloutChange change = FLEET__ROLLOUT_CHANGE__INIT, *changes[] = {&change};
    Fleet__ChangeRollouts body = FLEET__CHANGE_ROLLOUTS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.unit = (char *)name;
    change.revision = revision(world, name);
    change.step = step;
    change.healthy = true;
    body.changes = changes;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_ROLLOUTS;
    command.change_rollouts = &body;
    world_apply(world, &command);
}

static bool allows(const struct world *world, const char *machine_id)
{
    return registry_credential_withholder(world->registry, registry_credential(world->registry, "db"),
                                          machine_id) == NULL;
}

/* ---- values ---- */

static void test_set_and_list(void **state)
{
    struct world *world = *state;
    unsigned proposals;

    set(world, "db", SECRET, "");
    assert_has(world, "\"valueChanged\":true,\"version\":1");
    assert_has(world, "every operator can read");
    assert_has(world, "host_role is admin");
    proposals = world->proposals;
    set(world, "db", SECRET, "");
    assert_has(world, "\"valueChanged\":false,\"version\":1");
    assert_int_equal(world->proposals, proposals);
    set(world, "db", SECRET "\n", "");
    assert_has(world, "\"version\":2");
    assert_lacks(world, "warnings");
    ask_as(world, PKI_ROLE_VIEWER, (struct ask){.method = "GET", .path = V1 "/credentials"});
    assert_has(world, "\"name\":\"db\",\"outdatedCount\":0,\"state\":\"set\",\"unitCount\":0");
    call(world, "GET", V1 "/credentials/db", NULL, NULL);
    assert_int_equal(world->status, 405);
}

static void test_errors_quote_nothing(void **state)
{
    static const char *const bodies[] = {SECRET,
                                         "{\"value\":" SECRET "}",
                                         "{\"value\":\"" SECRET,
                                         "{\"value\":\"" SECRET "!\"}",
                                         "{\"value\":\"\",\"noRestart\":\"" SECRET "\"}",
                                         "{\"value\":\"\",\"onlyOn\":[\"" SECRET "\"]}",
                                         "{}"};
    struct world *world = *state;

    for (size_t i = 0; i < ARRAY_SIZE(bodies); i++) {
        call(world, "PUT", V1 "/credentials/db", NULL, bodies[i]);
        assert_int_equal(world->status, 400);
    }
    assert_false(registry_has_credentials(world->registry));
}

static void test_plain_http_and_insecure_clusters(void **state)
{
    const struct access_caller open = {.kind = ACCESS_OPEN, .role = PKI_ROLE_ADMIN};
    struct world *world = *state;

    ask_as(world, PKI_ROLE_ADMIN,
           (struct ask){
               .method = "PUT", .path = V1 "/credentials/db", .body = "{\"value\":\"\"}", .caller = &open});
    assert_error(world, 400, "credentials are refused over plain HTTP");
    ask_as(world, PKI_ROLE_ADMIN,
           (struct ask){.method = "GET", .path = V1 "/backup", .query = "credentials=yes", .caller = &open});
    assert_error(world, 400, "credentials are refused over plain HTTP");
    world->secure = false;
    set_as(world, PKI_ROLE_ADMIN, "db", SECRET, "");
    assert_error(world, 400, "this cluster stores no credentials");
    apply(world, "web.service", USES("db")); /* As before there were credentials. */
    assert_int_equal(world->status, 200);
}

static void test_the_request_id_is_no_digest_of_the_value(void **state)
{
    const struct access_caller caller = {.kind = ACCESS_LOCAL};
    struct http_request request = {.caller = &caller, .method = "PUT", .idempotency_key = "0123456789abcdef"};
    struct world *world = *state;
    struct request_id one, two;

    request.path = V1 "/credentials/db";
    assert_int_equal(request_id_of(&request, &one, NULL), 0);
    request.body = (const void *)SECRET;
    request.body_size = strlen(SECRET);
    assert_int_equal(request_id_of(&request, &two, NULL), 0);
    assert_memory_equal(one.bytes, two.bytes, sizeof one.bytes);
    for (unsigned i = 0; i < 3; i++) {
        ask_as(world, PKI_ROLE_ADMIN,
               (struct ask){.method = "PUT",
                            .path = request.path,
                            .body = i < 2 ? "{\"value\":\"YQ==\"}" : "{\"value\":\"Yg==\"}",
                            .request_id = one.bytes});
        assert_int_equal(world->status, i < 2 ? 200 : 409);
    }
}

static void test_limits(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *large = xcalloc(CREDENTIAL_SIZE_MAX + 2, 1);

    memset(large, 'x', CREDENTIAL_SIZE_MAX + 1);
    set_as(world, PKI_ROLE_ADMIN, "big.1", large, "");
    assert_error(world, 413, "the value is larger");
    large[CREDENTIAL_SIZE_MAX] = '\0';
    set(world, "big.1", large, "");
    set(world, "big.2", large, "");
    set(world, "big.3", large, "");
    apply(world, "web.service", SERVICE("ImportCredential", "big.*"));
    assert_int_equal(world->status, 200);
    large[CREDENTIAL_SIZE_MAX - 4] = '\0';
    set_as(world, PKI_ROLE_ADMIN, "big.4", large, "");
    assert_error(world, 413, "unit web.service: its credentials would have 1048592 bytes with their names");
    large[CREDENTIAL_SIZE_MAX - CREDENTIAL_PAGE_SIZE + 1] = '\0';
    set(world, "big.4", large, "");
    set_as(world, PKI_ROLE_ADMIN, "big.5", "x", "");
    assert_error(world, 413, "unit web.service: its credentials would take 257 pages");
    apply(world, "web.service", SERVICE("ImportCredential", "big.*") SERVICE("SetCredential", "a:b"));
    assert_error(world, 413, "unit web.service: its credentials would take 257 pages");
    apply(world, "web.service", SERVICE("ImportCredential", "big.*") USES("again:big.1"));
    assert_error(world, 413, "unit web.service: its credentials would have 1306650 bytes");
}

/* ---- rollouts ---- */

static void test_a_new_value_is_a_rolling_restart(void **state)
{
    struct world *world = *state;
    const struct registry_content *content;

    set(world, "db", "one", "");
    apply(world, "web@.service", USES("db") FLEET("Replicas", "2"));
    apply(world, "job.service", USES("db") SERVICE("Type", "oneshot") FLEET("RunOnce", "yes"));
    apply(world, "other.service", "");
    rollout_step(world, "web@.service", FLEET__ROLLOUT_STEP__ROLLOUT_STEP_DONE);
    content = unit(world, "web@.service")->content;
    set(world, "db", "two", "");
    assert_has(world, "\"units\":[{\"name\":\"job.service\"},{\"name\":\"web@.service\",\"revision\":2}]");
    assert_string_equal(registry_rollout(unit(world, "web@.service"))->message, "credential db, version 2");
    assert_int_equal(unit(world, "web@1.service")->restart, 0); /* Until its step. */
    assert_int_equal(unit(world, "job.service")->restart, 0);
    assert_int_equal(revision(world, "other.service"), 1);
    assert_ptr_equal(unit(world, "web@.service")->content, content);

    set(world, "db", "two", "");
    assert_has(world, "\"revision\":2"); /* A repeated command waits for the same rollout. */
    apply(world, "web@.service", USES("db") FLEET("Replicas", "2"));
    assert_has(world, "\"action\":\"unchanged\"");
    rollout_step(world, "web@.service", FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE);
    set(world, "db", "three", ""); /* The remedy for a wrong value. */
    assert_int_equal(revision(world, "web@.service"), 3);
}

static void test_a_new_value_reaches_a_replica_of_a_stopped_template(void **state)
{
    struct world *world = *state;

    set(world, "db", "one", "");
    apply(world, "web@.service", USES("db") FLEET("Replicas", "2"));
    rollout_step(world, "web@.service", FLEET__ROLLOUT_STEP__ROLLOUT_STEP_DONE);
    call(world, "POST", V1 "/units", NULL,
         "{\"units\":[{\"name\":\"web@.service\",\"desiredState\":\"loaded\"}]}");
    set(world, "db", "two", "");
    assert_null(registry_rollout(unit(world, "web@.service")));
    call(world, "POST", V1 "/units", NULL,
         "{\"units\":[{\"name\":\"web@2.service\",\"desiredState\":\"launched\"}]}");
    set(world, "db", "three", "");
    assert_has(world, "{\"name\":\"web@.service\",\"revision\":2}");
    assert_true(
        registry_is_outdated(registry_rollout(unit(world, "web@.service")), unit(world, "web@2.service")));
    assert_int_equal(unit(world, "web@1.service")->desired, UNIT_STATE_LOADED);
    assert_int_equal(unit(world, "web@.service")->replicas.desired, UNIT_STATE_LOADED);
}

static void test_only_new(void **state)
{
    static const char *const values[] = {"one", "two", "one"};
    struct world *world = *state;

    for (size_t i = 0; i < ARRAY_SIZE(values); i++) {
        set_as(world, PKI_ROLE_ADMIN, "db", values[i], ",\"onlyNew\":true");
        assert_has(world, i == 1 ? "exists with another value" : "\"version\":1");
    }
}

static void test_no_restart(void **state)
{
    static const char dry_run[] =
        "{\"dryRun\":true,\"units\":[{\"name\":\"web.service\",\"apply\":true,"
        "\"desiredState\":\"launched\",\"options\":[" OPTION("Service", "ExecStart", "/bin/work") USES("db")
            FLEET("UpdateWatchSec", "1") "]}]}";
    struct world *world = *state;

    set(world, "db", "one", "");
    apply(world, "web.service", USES("db"));
    place(world, "web.service", ID_A);
    fake_scheduler_report(&world->scheduler, "web.service", ID_A, "active", true);
    world->scheduler.reports[0].details.credentials_since = registry_credential(world->registry, "db")->since;
    call(world, "GET", V1 "/credentials", NULL, NULL);
    assert_has(world, "\"outdatedCount\":0");
    call(world, "POST", V1 "/units", NULL, dry_run);
    assert_has(world, "\"restarts\":0");
    set(world, "db", "two", ",\"noRestart\":true");
    assert_has(world, "{\"name\":\"web.service\",\"outdated\":true}");
    assert_int_equal(revision(world, "web.service"), 1);
    call(world, "GET", V1 "/credentials", NULL, NULL);
    assert_has(world, "\"outdated\":[\"web.service\"]");
    call(world, "POST", V1 "/units", NULL, dry_run); /* Any revision brings the new value. */
    assert_has(world, "\"restarts\":1");
}

static void test_a_new_value_continues_no_paused_rollout(void **state)
{
    struct world *world = *state;

    set(world, "db", "one", "");
    apply(world, "web@.service", USES("db") FLEET("Replicas", "2"));
    apply(world, "web@.service", USES("db") FLEET("Replicas", "2") SERVICE("Nice", "1"));
    rollout_step(world, "web@.service", FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE);
    set_as(world, PKI_ROLE_ADMIN, "db", "two", "");
    assert_error(world, 409, "the rollout of unit web@.service is paused");
    assert_int_equal(registry_credential(world->registry, "db")->version, 1);
    set(world, "db", "two", ",\"noRestart\":true");
}

static void test_a_held_back_copy_uses_its_credential(void **state)
{
    struct world *world = *state;

    set(world, "db", "one", "");
    apply(world, "all.service", USES("db") FLEET("Global", "true"));
    rollout_step(world, "all.service", FLEET__ROLLOUT_STEP__ROLLOUT_STEP_DONE);
    apply(world, "all.service", SERVICE("Nice", "1") FLEET("Global", "true"));
    rollout_step(world, "all.service", FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE);
    set_as(world, PKI_ROLE_ADMIN, "db", "two", "");
    assert_error(world, 409, "the rollout of unit all.service is paused");
}

/* ---- names that the cluster does not have ---- */

static void hosts_answer(struct world *world, const char *first, const char *second)
{
    assert_int_equal(world->asked_count, 2);
    unit_answers(world, first, "it does not respond");
    assert_int_equal(world->status, 0);
    unit_answers(world, second, "it does not respond");
}

static void test_unknown_credentials(void **state)
{
    static const char has[] = "{\"db\":true}", lacks[] = "{\"db\":false}";
    struct world *world = *state;

    apply(world, "web.service", USES("password:db"));
    hosts_answer(world, lacks, lacks);
    assert_error(world, 400, "unit web.service: unknown credential db");
    assert_null(unit(world, "web.service"));

    apply(world, "everywhere.service", USES("db"));
    hosts_answer(world, has, has);
    assert_int_equal(world->status, 200);
    assert_lacks(world, "warnings");
    apply(world, "somewhere.service", USES("db"));
    hosts_answer(world, has, lacks);
    assert_has(world, "credential db is neither in the cluster nor on the host of host-b");
    apply(world, "perhaps.service", USES("db"));
    hosts_answer(world, lacks, NULL);
    assert_has(world, "nor on the host of host-a");

    apply(world, "everywhere.service", USES("db") SERVICE("Nice", "1")); /* It has had that line before. */
    hosts_answer(world, lacks, lacks);
    assert_has(world, "nor on the host of host-a and 1 more");

    apply(world, "own.service", USES("db:/etc/credstore/db") USES("b") SERVICE("SetCredential", "b:default"));
    assert_int_equal(world->status, 200);
}

static void test_each_replica_has_its_credential(void **state)
{
    struct world *world = *state;

    set(world, "db-1", "one", "");
    apply(world, "web@.service", USES("db:db-%i") FLEET("Replicas", "2"));
    hosts_answer(world, "{\"db-2\":false}", "{\"db-2\":false}");
    assert_error(world, 400, "unit web@.service: unknown credential db-2");
}

static void test_removal(void **state)
{
    struct world *world = *state;

    set(world, "db", SECRET, "");
    apply(world, "web.service", USES("db"));
    call(world, "DELETE", V1 "/credentials/db", NULL, NULL);
    assert_error(world, 409, "it is used by web.service");
    assert_int_equal(registry_compactions_due(world->registry), 0);
    call(world, "DELETE", V1 "/credentials/db", "force=yes", NULL);
    assert_int_equal(world->status, 204);
    assert_int_equal(registry_compactions_due(world->registry), CREDENTIAL_COMPACTIONS);
    call(world, "DELETE", V1 "/credentials/db", "force=yes", NULL);
    assert_int_equal(world->status, 404);
    call(world, "GET", V1 "/credentials", NULL, NULL);
    assert_has(world, "\"state\":\"removed\"");
    apply(world, "web.service", USES("db"));
    assert_has(world, "\"warnings\":[\"credential db is missing: it was removed");
    apply(world, "new.service", USES("db"));
    assert_error(world, 400, "unit new.service: credential db is missing: it was removed");
    call(world, "DELETE", V1 "/units/web.service", NULL, NULL);
    call(world, "GET", V1 "/credentials", NULL, NULL);
    assert_lacks(world, "db");
}

/* ---- machines ---- */

#define ONLY_ON(id) ",\"onlyOn\":[\"" id "\"]"

static void test_only_an_administrator_chooses_the_machines(void **state)
{
    struct world *world = *state;

    set_as(world, PKI_ROLE_OPERATOR, "db", "one", ONLY_ON(ID_A));
    assert_int_equal(world->status, 403);
    set(world, "db", "one", ONLY_ON(ID_A));
    set_as(world, PKI_ROLE_OPERATOR, "db", "two", "");
    assert_int_equal(world->status, 200);
    assert_false(allows(world, ID_B));
    set_as(world, PKI_ROLE_OPERATOR, "db", "two", ",\"onlyOn\":[]");
    assert_int_equal(world->status, 403);
    ask_as(world, PKI_ROLE_OPERATOR, (struct ask){.method = "DELETE", .path = V1 "/credentials/db"});
    assert_int_equal(world->status, 403);
}

static void test_a_limit_stops_no_unit(void **state)
{
    struct world *world = *state;

    set(world, "db", "one", ONLY_ON(ID_A));
    apply(world, "web.service", USES("db") FLEET("MachineID", ID_A));
    place(world, "web.service", ID_A);
    set_as(world, PKI_ROLE_ADMIN, "db", "one", ONLY_ON(ID_B));
    assert_error(world, 400, "web.service would be stopped, because its machine no longer fits");
    assert_has(world, "(1 MachineID, 1 credential not allowed)");
    apply(world, "web.service", USES("db") FLEET("MachineID", ID_B));
    assert_has(world, "would be stopped, because no machine has both access to credential db");
}

static Fleet__CredentialState state_in_share(const struct world *world, const char *machine_id,
                                             const char *name, const char *reported)
{
    _cleanup_(share_credentials_done) struct share_credentials share = {0};

    share_credentials_of_unit(world->registry, machine_id, unit(world, name),
                              unit(world, reported)->requirements, &share);
    assert_int_equal(share.count, 1);
    assert_int_equal(share.list[0]->value.len > 0,
                     share.list[0]->state == FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_SET);
    return share.list[0]->state;
}

static void test_the_registry_decides_who_gets_a_value(void **state)
{
    struct world *world = *state;

    set(world, "db", SECRET, "");
    set(world, "other", SECRET, ONLY_ON(ID_B));
    apply(world, "web.service", USES("db"));
    apply(world, "plain.service", "");
    apply(world, "global.service", USES("other") FLEET("Global", "yes"));
    place(world, "web.service", ID_A);
    place(world, "plain.service", ID_A);
    assert_int_equal(state_in_share(world, ID_A, "web.service", "web.service"),
                     FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_SET);
    assert_int_equal(state_in_share(world, ID_B, "web.service", "web.service"),
                     FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_WITHHELD);
    /* The machine reports another revision than it was given. */
    assert_int_equal(state_in_share(world, ID_A, "plain.service", "web.service"),
                     FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_WITHHELD);
    assert_int_equal(state_in_share(world, ID_A, "global.service", "global.service"),
                     FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_NOT_ALLOWED);
}

/* ---- snapshots ---- */

/* Replaces the registry by the snapshot, and frees that. Returns whether its bytes have the secret. */
static bool restore(struct world *world, struct registry_snapshot *snapshot)
{
    _cleanup_(strbuf_done) struct strbuf bytes = {0};

    for (size_t i = 0; i < snapshot->count; i++)
        strbuf_add_bytes(&bytes, snapshot->pieces[i].base, snapshot->pieces[i].size);
    registry_snapshot_free(world->registry, snapshot);
    assert_int_equal(registry_restore(world->registry, bytes.text, bytes.size, NULL), 0);
    return bytes.text != NULL && memmem(bytes.text, bytes.size, SECRET, strlen(SECRET)) != NULL;
}

static void test_snapshots_and_backups(void **state)
{
    struct world *world = *state;

    set(world, "db", "old", ONLY_ON(ID_A));
    set(world, "db", SECRET, "");
    assert_true(restore(world, registry_snapshot_new(world->registry)));
    assert_int_equal(registry_compactions_due(world->registry), CREDENTIAL_COMPACTIONS);
    assert_true(restore(world, registry_snapshot_for_backup_with_credentials(world->registry)));
    assert_true(
        registry_credential_has_value(registry_credential(world->registry, "db"), SECRET, strlen(SECRET)));
    assert_false(restore(world, registry_snapshot_for_backup(world->registry)));
    call(world, "GET", V1 "/credentials", NULL, NULL);
    assert_has(world, "\"onlyOn\":[\"" ID_A "\"],\"outdatedCount\":0,\"state\":\"missing\"");
    set(world, "db", SECRET, "");
    assert_has(world, "\"version\":3");
    assert_false(allows(world, ID_B));
}

static void test_an_insecure_cluster_restores_no_values(void **state)
{
    static const uint8_t cluster_id[CLUSTER_ID_SIZE] = {1};
    struct world *world = *state;
    struct registry_renewal renewal = {.history.recoveries = 1, .machine_id = ID_A, .server_id = 9};

    set(world, "db", SECRET, "");
    registry_renew(world->registry, &renewal); /* As by --recover-quorum. */
    assert_true(registry_credential_is_set(registry_credential(world->registry, "db")));
    renewal.cluster_id = cluster_id;
    registry_renew(world->registry, &renewal);
    assert_false(registry_credential_is_set(registry_credential(world->registry, "db")));
}

/* ---- hosts that join with a new key ---- */

#define READMIT(id) "{\"readmit\":[\"" id "\"]}"
#define BOTH        ",\"onlyOn\":[\"" ID_A "\",\"" ID_B "\"]"

/* 'key': each byte of the key's digest. */
static void joins(struct world *world, const char *hostname, uint64_t server_id, char key,
                  const char *boot_id)
{
    Fleet__RegisterMachine body = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    uint8_t digest[FINGERPRINT_SIZE];

    memset(digest, key, sizeof digest);
    body.machine_id = (char *)ID_A;
    body.hostname = (char *)hostname;
    body.boot_id = (char *)boot_id;
    body.server_id = server_id;
    body.joins = true;
    body.key = (ProtobufCBinaryData){.len = sizeof digest, .data = digest};
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &body;
    world_apply(world, &command);
}

static void readmit_as(struct world *world, enum pki_role role, const char *body)
{
    ask_as(world, role, (struct ask){.method = "PUT", .path = V1 "/credentials/db", .body = body});
}

static void test_a_scope_names_an_installation(void **state)
{
    struct world *world = *state;

    joins(world, "host-a", 1, 'k', "boot");
    set(world, "db", SECRET, BOTH);
    apply(world, "web.service", USES("db"));
    place(world, "web.service", ID_A);
    joins(world, "host-a", 1, 'k', "boot");                 /* Its certificate has expired. */
    joins(world, "host-a", server_id_next(1), 'k', "boot"); /* It has also discarded its log. */
    assert_true(allows(world, ID_A));

    joins(world, "copy", 7, 'x', "other boot");
    assert_false(allows(world, ID_A));
    assert_true(allows(world, ID_B));
    assert_int_not_equal(state_in_share(world, ID_A, "web.service", "web.service"),
                         FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_SET);
    restore(world, registry_snapshot_new(world->registry));
    set_as(world, PKI_ROLE_OPERATOR, "db", SECRET "2", "");
    assert_has(world, "fleetctl set-credential db --readmit=copy");
    set_as(world, PKI_ROLE_OPERATOR, "db", SECRET "2", BOTH);
    assert_int_equal(world->status, 403);
    readmit_as(world, PKI_ROLE_OPERATOR, READMIT(ID_A));
    assert_int_equal(world->status, 403);
    call(world, "GET", V1 "/credentials", NULL, NULL);
    assert_has(world, "\"lapsed\":[\"" ID_A "\"]");
    assert_false(allows(world, ID_A));

    readmit_as(world, PKI_ROLE_ADMIN, READMIT(ID_A));
    assert_has(world, "\"valueChanged\":false,\"version\":2");
    assert_true(allows(world, ID_A) && allows(world, ID_B));
}

/* As a leader stores the scope below FEATURE_LEVEL_IDENTITY. An older version looks for the bare id. */
static void test_the_twin_of_an_entry_admits_no_machine(void **state)
{
    struct world *world = *state;
    _cleanup_(strlist_done) struct strlist scope = {0};
    Fleet__SetCredential body = FLEET__SET_CREDENTIAL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    strlist_add(&scope, ID_A);
    strlist_add(&scope, ID_B);
    assert_true(scope_lapse(&scope, ID_A, SCOPE_LAPSED_IN_USE));
    scope_add_twins(&scope);
    scope_add_twins(&scope);
    assert_true(scope.count == 3 && strlist_has(&scope, ID_A));
    body.name = "db";
    body.only_on = scope.items;
    body.n_only_on = scope.count;
    command.body_case = FLEET__COMMAND__BODY_SET_CREDENTIAL;
    command.set_credential = &body;
    world_apply(world, &command);

    set_as(world, PKI_ROLE_OPERATOR, "db", SECRET, "");
    assert_has(world, "--readmit=host-a");
    assert_true(!allows(world, ID_A) && allows(world, ID_B));
    call(world, "GET", V1 "/credentials", NULL, NULL);
    assert_has(world, "\"onlyOn\":[\"" ID_A "\",\"" ID_B "\"]");
    assert_has(world, "\"lapsed\":[\"" ID_A "\"]");
    readmit_as(world, PKI_ROLE_ADMIN, READMIT(ID_A));
    assert_true(allows(world, ID_A));
    assert_int_equal(registry_credential(world->registry, "db")->only_on.count, 2);

    assert_true(scope_lapse(&scope, ID_A, SCOPE_LAPSED));
    assert_false(strlist_has(&scope, ID_A));
}

static void test_only_a_listed_machine_is_readmitted(void **state)
{
    struct world *world = *state;

    readmit_as(world, PKI_ROLE_ADMIN, READMIT(ID_A));
    assert_error(world, 400, "it does not exist");
    set(world, "db", SECRET, ONLY_ON(ID_B));
    readmit_as(world, PKI_ROLE_ADMIN, READMIT(ID_A));
    assert_error(world, 400, "its limit never had host-a");
    set_as(world, PKI_ROLE_ADMIN, "db", "two", ",\"readmit\":[\"" ID_B "\"]");
    assert_has(world, "cannot be combined");
    restore(world, registry_snapshot_for_backup(world->registry));
    readmit_as(world, PKI_ROLE_ADMIN, READMIT(ID_B));
    assert_error(world, 400, "it has no value since the restore");
}

static void test_a_removed_machine_is_outside_with_any_key(void **state)
{
    struct world *world = *state;

    joins(world, "host-a", 1, 'k', "boot");
    set(world, "db", SECRET, ONLY_ON(ID_A));
    remove_machine(world, ID_A);
    joins(world, "host-a", 7, 'k', "boot");
    assert_false(allows(world, ID_A) || allows(world, ID_B));
    set(world, "db", SECRET, ONLY_ON(ID_A));
    assert_has(world, "host-a has joined with a new key since it was last named");
    assert_true(allows(world, ID_A));
}

/* The leader has copied the scope into a command, and a join is before that command in the log. */
static void test_a_concurrent_change_readmits_nobody(void **state)
{
    struct world *world = *state;
    Fleet__SetCredential body = FLEET__SET_CREDENTIAL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    char *ids[] = {(char *)ID_A};

    set(world, "db", SECRET, ONLY_ON(ID_A));
    joins(world, "copy", 7, 'x', "");
    body.name = (char *)"db";
    body.only_on = ids;
    body.n_only_on = 1;
    command.body_case = FLEET__COMMAND__BODY_SET_CREDENTIAL;
    command.set_credential = &body;
    world_apply(world, &command);
    assert_false(allows(world, ID_A));
}

static void test_events_keep_the_host_name(void **state)
{
    struct world *world = *state;

    joins(world, "second", 7, 'x', "");
    remove_machine(world, ID_A);
    joins(world, "third", 8, 'y', "");
    restore(world, registry_snapshot_new(world->registry));
    call(world, "GET", V1 "/events", "kind=machine.joined", NULL);
    assert_has(world, "\"hostname\":\"host-a\"");
    assert_has(world, "\"hostname\":\"second\"");
    assert_has(world, "\"hostname\":\"third\"");
}

static void test_a_refused_value_is_not_proposed(void **state)
{
    struct world *world = *state;
    unsigned proposals;

    for (unsigned i = 0; i < CREDENTIALS_MAX; i++) {
        _cleanup_(freep) char *name = xasprintf("c%u", i);

        set(world, name, "x", "");
    }
    proposals = world->proposals;
    set_as(world, PKI_ROLE_ADMIN, "db", SECRET, "");
    assert_error(world, 507, "the cluster has 4096 credentials");
    assert_int_equal(world->proposals, proposals);
    call(world, "DELETE", V1 "/credentials/c7", NULL, NULL);
    set(world, "db", SECRET, "");
}

/* ---- prefixes ---- */

#define SCOPE(id) "{\"onlyOn\":[\"" id "\"]}"

static unsigned limit_as(struct world *world, enum pki_role role, const char *prefix, const char *body)
{
    _cleanup_(freep) char *path = xasprintf(V1 "/credentials/%s", prefix);

    ask_as(world, role, (struct ask){.method = body != NULL ? "PUT" : "DELETE", .path = path, .body = body});
    return world->status;
}

static unsigned limit(struct world *world, const char *prefix, const char *body)
{
    return limit_as(world, PKI_ROLE_ADMIN, prefix, body);
}

static void test_a_prefix_limits_later_names(void **state)
{
    struct world *world = *state;

    assert_int_equal(limit(world, "d*", SCOPE(ID_A)), 200);
    assert_has(world, "\"machinesChanged\":true");
    set_as(world, PKI_ROLE_OPERATOR, "db", SECRET, "");
    apply(world, "global.service", SERVICE("ImportCredential", "*") FLEET("Global", "yes"));
    assert_true(restore(world, registry_snapshot_new(world->registry)));
    assert_int_equal(state_in_share(world, ID_A, "global.service", "global.service"),
                     FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_SET);
    assert_int_equal(state_in_share(world, ID_B, "global.service", "global.service"),
                     FLEET__CREDENTIAL_STATE__CREDENTIAL_STATE_NOT_ALLOWED);
    call(world, "GET", V1 "/credentials", NULL, NULL);
    assert_has(world, "\"state\":\"prefix\",\"unitCount\":1");
    assert_has(world, "\"limitedBy\":[\"d*\"],\"name\":\"db\"");

    /* Neither a wider limit of its own nor a new life of the name gets past the prefix. */
    set(world, "db", SECRET, BOTH);
    assert_false(allows(world, ID_B));
    call(world, "DELETE", V1 "/credentials/db", "force=yes", NULL);
    assert_false(restore(world, registry_snapshot_for_backup(world->registry)));
    set(world, "db", SECRET, "");
    assert_false(allows(world, ID_B));

    assert_int_equal(limit(world, "d*", NULL), 204);
    assert_true(allows(world, ID_B));
    assert_int_equal(limit(world, "d*", SCOPE(ID_A)), 200);
    assert_int_equal(limit(world, "d*", "{\"onlyOn\":[]}"), 200);
    assert_null(registry_credential(world->registry, "d*"));
}

static void test_a_prefix_binds_units_before_there_is_a_value(void **state)
{
    static const struct {
        const char *options;
        bool is_bound;
    } cases[] = {
        {SERVICE("ImportCredential", "shop.*"), true},
        {SERVICE("ImportCredential", "sh*"), true},
        {SERVICE("ImportCredential", "shop.a.*"), true},
        {SERVICE("ImportCredential", "shops.*"), false},
        {SERVICE("ImportCredential", "shop.a") SERVICE("SetCredential", "shop.a:x"), true},
        {SERVICE("ImportCredential", "shop") SERVICE("SetCredential", "shop:x"), false},
    };
    struct world *world = *state;

    assert_int_equal(limit(world, "shop.*", SCOPE(ID_A)), 200);
    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *name = xasprintf("u%zu.service", i),
                              *options = xasprintf("%s" SERVICE("SetCredential", "shop.:x")
                                                       SERVICE("SetCredential", "sh:x")
                                                           SERVICE("SetCredential", "shop.a.:x")
                                                               SERVICE("SetCredential", "shops.:x"),
                                                   cases[i].options);
        const struct credential_uses *uses;

        apply(world, name, options);
        uses = &unit(world, name)->requirements->credentials;
        assert_null(registry_denied_credential(world->registry, uses, ID_A, false));
        assert_int_equal(registry_denied_credential(world->registry, uses, ID_B, false) != NULL,
                         cases[i].is_bound);
    }
}

static void test_refused_prefixes(void **state)
{
    struct world *world = *state;

    assert_int_equal(limit(world, "*", SCOPE(ID_A)), 400);
    assert_int_equal(limit(world, "d**", SCOPE(ID_A)), 400);
    assert_int_equal(limit(world, "d*", "{}"), 400);
    assert_int_equal(limit(world, "d*", "{\"value\":\"\"" ONLY_ON(ID_A) "}"), 400);
    assert_int_equal(limit(world, "d*", NULL), 404);
    assert_int_equal(limit_as(world, PKI_ROLE_OPERATOR, "d*", SCOPE(ID_A)), 403);
    assert_int_equal(limit(world, "d*", SCOPE(ID_A)), 200);
    assert_int_equal(limit_as(world, PKI_ROLE_OPERATOR, "d*", "{\"onlyOn\":[]}"), 403);
    assert_int_equal(limit_as(world, PKI_ROLE_OPERATOR, "d*", NULL), 403);
    assert_int_equal(limit(world, "db*", SCOPE(ID_B)), 400);
    set_as(world, PKI_ROLE_ADMIN, "db", SECRET, ONLY_ON(ID_B));
    assert_has(world, "the limit of 'd*' applies, too");

    set(world, "db", SECRET, "");
    apply(world, "web.service", USES("db") FLEET("MachineID", ID_A));
    place(world, "web.service", ID_A);
    assert_int_equal(limit(world, "d*", SCOPE(ID_B)), 400);
    assert_has(world, "web.service would be stopped");
}

static void test_a_limit_stops_no_unit_of_a_prefix(void **state)
{
    struct world *world = *state;

    assert_int_equal(limit(world, "shop.*", SCOPE(ID_A)), 200);
    set(world, "shop.key", SECRET, "");
    set(world, "db", SECRET, "");
    apply(world, "web.service", USES("db") USES("shop.key"));
    place(world, "web.service", ID_A);
    set_as(world, PKI_ROLE_ADMIN, "db", SECRET, ONLY_ON(ID_B));
    assert_error(world, 400, "web.service would be stopped");
}

static void test_the_entries_of_a_prefix_lapse(void **state)
{
    struct world *world = *state;

    joins(world, "host-a", 1, 'k', "boot");
    assert_int_equal(limit(world, "d*", SCOPE(ID_A)), 200);
    set(world, "db", SECRET, "");
    joins(world, "copy", 7, 'x', "other boot");
    assert_false(allows(world, ID_A));
    readmit_as(world, PKI_ROLE_ADMIN, READMIT(ID_A));
    assert_error(world, 400, "the limit of 'd*' keeps it from copy");
    assert_int_equal(limit(world, "d*", READMIT(ID_A)), 200);
    assert_true(allows(world, ID_A) && !allows(world, ID_B));
}

static void test_a_prefix_needs_its_level(void **state)
{
    Fleet__SetCredential body = FLEET__SET_CREDENTIAL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    command.body_case = FLEET__COMMAND__BODY_SET_CREDENTIAL;
    command.set_credential = &body;
    body.name = (char *)"db";
    assert_int_equal(level_of_command(&command), 9);
    body.name = (char *)"db*";
    assert_int_equal(level_of_command(&command), 13);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
    static const struct CMUnitTest tests[] = {
        CASE(test_set_and_list),
        CASE(test_errors_quote_nothing),
        CASE(test_plain_http_and_insecure_clusters),
        CASE(test_the_request_id_is_no_digest_of_the_value),
        CASE(test_limits),
        CASE(test_a_new_value_is_a_rolling_restart),
        CASE(test_a_new_value_reaches_a_replica_of_a_stopped_template),
        CASE(test_only_new),
        CASE(test_no_restart),
        CASE(test_a_new_value_continues_no_paused_rollout),
        CASE(test_a_held_back_copy_uses_its_credential),
        CASE(test_unknown_credentials),
        CASE(test_each_replica_has_its_credential),
        CASE(test_removal),
        CASE(test_only_an_administrator_chooses_the_machines),
        CASE(test_a_limit_stops_no_unit),
        CASE(test_the_registry_decides_who_gets_a_value),
        CASE(test_snapshots_and_backups),
        CASE(test_an_insecure_cluster_restores_no_values),
        CASE(test_a_scope_names_an_installation),
        CASE(test_the_twin_of_an_entry_admits_no_machine),
        CASE(test_only_a_listed_machine_is_readmitted),
        CASE(test_a_removed_machine_is_outside_with_any_key),
        CASE(test_a_concurrent_change_readmits_nobody),
        CASE(test_events_keep_the_host_name),
        CASE(test_a_refused_value_is_not_proposed),
        CASE(test_a_prefix_limits_later_names),
        CASE(test_a_prefix_binds_units_before_there_is_a_value),
        CASE(test_refused_prefixes),
        CASE(test_a_limit_stops_no_unit_of_a_prefix),
        CASE(test_the_entries_of_a_prefix_lapse),
        CASE(test_a_prefix_needs_its_level),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
