/* SPDX-License-Identifier: Apache-2.0 */
/* "apply" in POST /units: what it changes, what it leaves alone, and what it refuses. */
#include <config.h>

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include <jansson.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/replicas.h"
#include "tests/unit/support/api-world.h"

#define WEB "web@.service"
/* Applies web@.service with this program, number of replicas and further options. */
#define APPLY(program, replicas, more)                                                                     \
    "{\"units\":[{\"name\":\"" WEB "\",\"apply\":true,\"desiredState\":\"launched\",\"options\":[" OPTION( \
        "Service", "ExecStart", program) "," OPTION("X-Fleet", "Replicas", replicas) more "]}]}"

static void applies(struct world *world, const char *body)
{
    ask(world, "POST", V1 "/units", body);
    assert_int_equal(world->status, 200);
}

static void the_same_content_changes_nothing(void **state)
{
    struct world *world = *state;
    unsigned proposals;

    applies(world, APPLY("/bin/true", "3", ""));
    assert_has(world, "\"action\":\"created\"");
    proposals = world->proposals;
    applies(world, APPLY("/bin/true", "3", ""));
    assert_has(world, "\"action\":\"unchanged\"");
    assert_int_equal(world->proposals, proposals);
}

static void a_scaled_number_stays_until_the_line_changes(void **state)
{
    struct world *world = *state;
    const struct registry_unit *unit;

    applies(world, APPLY("/bin/true", "3", ""));
    unit = registry_unit(world->registry, WEB);
    applies(world, "{\"units\":[{\"name\":\"" WEB "\",\"replicas\":19}]}");
    applies(world, APPLY("/bin/false", "3", ""));
    assert_int_equal(registry_replicas_goal(unit), 19);
    assert_has(world, "\"fileReplicas\":3"); /* All numbers are told. */
    assert_has(world, "\"replicasBefore\":");
    assert_has(world, "\"replicas\":19");
    applies(world, APPLY("/bin/false", "3", ""));
    assert_has(world, "\"replicas\":19");
    applies(world, APPLY("/bin/false", "4", ""));
    assert_int_equal(registry_replicas_goal(unit), 4);
    assert_has(world, "\"replicas\":4");
}

#define LARGE(name) "{\"name\":\"" name "\",\"replicas\":600,\"desiredState\":\"launched\"," PLAIN "}"

static void add_replicas(struct world *world)
{
    Fleet__ChangeUnits more = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    more.adds_replicas = true;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &more;
    world_apply(world, &command);
    api_tick(world->api, ++world->now_ms);
}

static void the_response_waits_for_all_replicas(void **state)
{
    const struct ask request = {.method = "POST",
                                .path = V1 "/units",
                                .content_type = "application/json",
                                .content_type_count = 1,
                                .request_id = "0123456789abcdef",
                                .body = "{\"units\":[" LARGE("a@.service") "," LARGE("b@.service") "]}"};
    struct world *world = *state;

    for (unsigned leaders = 0; leaders < 2; leaders++) {
        assert_int_not_equal(ask_raw(world, &request), 0);
        api_tick(world->api, world->now_ms);
        api_yield(world->api);
        assert_error(world, 504, "outcome unknown");
    }
    assert_int_not_equal(ask_raw(world, &request), 0);
    assert_int_equal(registry_unit_count(world->registry), 602);
    add_replicas(world);
    assert_int_equal(world->status, 200);
    assert_int_equal(registry_unit_count(world->registry), 1202);
}

#define THOUSAND(program)                                                \
    "\"apply\":true,\"desiredState\":\"launched\",\"options\":[" OPTION( \
        "Service", "ExecStart", program) "," OPTION("X-Fleet", "Replicas", "1000") "]"
#define APPLY_LARGE(name, program) "{\"name\":\"" name "\"," THOUSAND(program) "}"

static void post_and_wait(struct world *world, const char *body)
{
    const struct ask request = {.method = "POST",
                                .path = V1 "/units",
                                .content_type = "application/json",
                                .content_type_count = 1,
                                .body = body};

    assert_int_not_equal(ask_raw(world, &request), 0);
}

static void a_waiting_response_names_its_own_revision(void **state)
{
    struct world *world = *state;

    post_and_wait(world, "{\"units\":[" APPLY_LARGE("a@.service", "/bin/1") "," APPLY_LARGE("b@.service",
                                                                                            "/bin/1") "]}");
    applies(world, "{\"units\":[" APPLY_LARGE("a@.service", "/bin/2") "]}");
    assert_has(world, "\"revision\":2");
    add_replicas(world);
    assert_has(world, "b@.service");
    assert_lacks(world, "\"revision\":2");
}

static void a_second_request_creates_no_more_replicas_at_once(void **state)
{
    struct world *world = *state;

    post_and_wait(world, "{\"units\":[" APPLY_LARGE("a@.service", "/bin/1") "," APPLY_LARGE(
                             "b@.service", "/bin/1") "," APPLY_LARGE("c@.service", "/bin/1") "]}");
    applies(world,
            "{\"units\":[{\"name\":\"b@.service\",\"stop\":true},{\"name\":\"c@.service\",\"stop\":true}]}");
    assert_int_equal(registry_unit_count(world->registry), 2003);
    add_replicas(world);
    assert_int_equal(registry_unit(world->registry, "c@1.service")->desired, UNIT_STATE_LOADED);
}

/* Sends the same 'members' for each of 'count' templates. */
static void change_templates(struct world *world, unsigned count, const char *members)
{
    _cleanup_(strbuf_done) struct strbuf body = {0};

    for (unsigned i = 0; i < count; i++)
        strbuf_addf(&body, "%s{\"name\":\"t%u@.service\",%s}", i == 0 ? "{\"units\":[" : ",", i, members);
    strbuf_addf(&body, "],\"divisible\":true}");
    world->status = 0;
    ask_raw(world, &(struct ask){.method = "POST",
                                 .path = V1 "/units",
                                 .content_type = "application/json",
                                 .content_type_count = 1,
                                 .body = body.text});
    for (unsigned i = 0; i < count && world->status == 0; i++)
        add_replicas(world);
}

#define LEASED_UNIT                                                                            \
    "{\"units\":[{\"name\":\"db.service\",\"desiredState\":\"launched\",\"options\":[" OPTION( \
        "X-Fleet", "OnDisconnect", "stop") "]}]}"

static void a_request_that_can_be_accepted_is_not_divided(void **state)
{
    struct world *world = *state;

    world->scheduler.ttl_ms = 1200; /* With leases, the limit is 3000 replicas. */
    change_templates(world, 4, THOUSAND("/bin/1"));
    change_templates(world, 4, "\"stop\":true");
    assert_int_equal(world->status, 200);
    assert_int_equal(registry_unit(world->registry, "t3@1000.service")->desired, UNIT_STATE_LOADED);
    applies(world, LEASED_UNIT);
    change_templates(world, 4, "\"destroy\":true");
    assert_has(world, "\"too-many-replicas\"");
    change_templates(world, 3, "\"destroy\":true");
    assert_int_equal(world->status, 200);
}

static void a_client_is_asked_to_divide_many_replicas(void **state)
{
    static const char *const refused[] = {"\"restart\":true",
                                          "\"stop\":true",
                                          "\"destroy\":true",
                                          "\"replicas\":0",
                                          "\"desiredState\":\"inactive\"",
                                          PLAIN};
    struct world *world = *state;

    world->scheduler.ttl_ms = 4000;
    applies(world, LEASED_UNIT);
    change_templates(world, 11, THOUSAND("/bin/1"));
    for (size_t i = 0; i < ARRAY_SIZE(refused); i++) {
        change_templates(world, 11, refused[i]);
        assert_int_equal(world->status, 413);
        assert_has(world, "\"detail\":\"1000 1000 ");
    }
    change_templates(world, 11, THOUSAND("/bin/1"));
    assert_has(world, "t10@1.service has "); /* From the last slice of diagnoses. */
    change_templates(world, 11, THOUSAND("/bin/2"));
    assert_int_equal(world->status, 200);
    applies(world,
            "{\"units\":[{\"name\":\"t0@.service\",\"stop\":true},{\"name\":\"t1@.service\",\"stop\":true},"
            "{\"name\":\"t2@.service\",\"stop\":true}]}");
    change_templates(world, 3, "\"options\":[" OPTION("X-Fleet", "MachineOf", "t9@%i.service") "]");
    assert_int_equal(world->status, 200);
    world->scheduler.ttl_ms = 1000; /* Units that depend on others are refused, and not divided. */
    change_templates(world, 3, "\"desiredState\":\"launched\"");
    assert_has(world, "changes 3000 replicas in one transaction");
}

static void a_transaction_must_not_outlast_the_leases(void **state)
{
    static const char stop[] =
        "{\"units\":[{\"name\":\"t0@.service\",\"stop\":true},{\"name\":\"t1@.service\",\"stop\":true}]}";
    struct world *world = *state;

    world->scheduler.ttl_ms = 600;
    change_templates(world, 2, THOUSAND("/bin/1"));
    change_templates(world, 2, THOUSAND("/bin/2"));
    applies(world, stop);
    applies(world, LEASED_UNIT);
    ask(world, "POST", V1 "/units", stop);
    assert_int_equal(world->status, 413);
    assert_has(world, "changes 2000 replicas in one transaction; with more than 1500, ");
    ask(world, "POST", V1 "/rollouts",
        "{\"action\":\"rollback\",\"units\":[\"t0@.service\",\"t1@.service\"]}");
    assert_int_equal(world->status, 413);
    change_templates(world, 2, "\"stop\":true");
    assert_has(world, "\"too-many-replicas\"");
    change_templates(world, 1, "\"stop\":true");
    assert_int_equal(world->status, 200);
}

static void large_requests_are_proposed_one_by_one(void **state)
{
    static const char *const requests[][2] = {
        {V1 "/units", "{\"units\":[{\"name\":\"t0@.service\",\"stop\":true}]}"},
        {V1 "/units", "{\"units\":[{\"name\":\"t1@.service\",\"stop\":true}]}"},
        {V1 "/rollouts", "{\"action\":\"rollback\",\"toRevision\":1,\"units\":[\"t2@.service\"]}"},
    };
    struct world *world = *state;

    change_templates(world, 3, THOUSAND("/bin/1"));
    change_templates(world, 3, THOUSAND("/bin/2"));
    world->mood = MOOD_WAIT;
    for (size_t i = 0; i < ARRAY_SIZE(requests); i++)
        ask_raw(world, &(struct ask){.method = "POST",
                                     .path = requests[i][0],
                                     .content_type = "application/json",
                                     .content_type_count = 1,
                                     .body = requests[i][1]});
    for (size_t i = 0; i < ARRAY_SIZE(requests); i++) {
        assert_int_equal(world->kept_count, 1);
        world_resume(world);
        assert_in_range(world->status, 200, 204);
        api_tick(world->api, world->now_ms);
    }
    assert_true(registry_newest_revision(registry_unit(world->registry, "t2@.service"))->back);
}

static void a_dry_run_may_skip_the_preview(void **state)
{
    struct world *world = *state;

    applies(world, "{\"dryRun\":true,\"units\":[" APPLY_LARGE("a@.service", "/bin/1") "]}");
    assert_has(world, "runsAgain");
    applies(world,
            "{\"dryRun\":true,\"noPreview\":true,\"units\":[" APPLY_LARGE("a@.service", "/bin/1") "]}");
    assert_lacks(world, "runsAgain");
}

static void scaling_up_from_zero_needs_room(void **state)
{
    struct world *world = *state;

    change_templates(world, 200, "\"replicas\":0,\"desiredState\":\"launched\"," PLAIN);
    change_templates(world, 200, "\"replicas\":1000");
    assert_error(world, 507, "the cluster has 200 units");
}

#define SCALE(number, more) "{\"units\":[{\"name\":\"" WEB "\",\"replicas\":" number "}]" more "}"

static void running_replicas_stay_while_a_remaining_one_is_down(void **state)
{
    struct world *world = *state;

    applies(world, APPLY("/bin/true", "4", ""));
    fake_scheduler_status(&world->scheduler, "web@1.service", OUTCOME_FAILED, ID_A, "killed");
    fake_scheduler_status(&world->scheduler, "web@2.service", OUTCOME_ACTIVE, ID_A, "");
    fake_scheduler_status(&world->scheduler, "web@3.service", OUTCOME_ACTIVE, ID_A, "");
    fake_scheduler_status(&world->scheduler, "web@4.service", OUTCOME_FAILED, ID_A, "killed");
    ask(world, "POST", V1 "/units", SCALE("1", ""));
    assert_int_equal(world->status, 409);
    assert_has(world, "\"reason\":\"replicas-down\"");
    assert_has(world, "\"detail\":\"web@1.service\"");
    ask(world, "POST", V1 "/units", APPLY("/bin/true", "2", ""));
    assert_int_equal(world->status, 409);
    assert_non_null(registry_unit(world->registry, "web@4.service"));

    applies(world, SCALE("3", "")); /* Only a failed one goes. */
    applies(world, SCALE("2", ",\"force\":true"));
    applies(world, SCALE("0", ""));
    assert_null(registry_unit(world->registry, "web@1.service"));
}

/* A new leader has no reports yet. */
static void a_replica_on_an_unheard_machine_may_be_running(void **state)
{
    struct world *world = *state;

    applies(world, APPLY("/bin/true", "2", ""));
    place(world, "web@2.service", ID_B);
    world->scheduler.expected = ID_B;
    fake_scheduler_status(&world->scheduler, "web@1.service", OUTCOME_FAILED, ID_A, "killed");
    ask(world, "POST", V1 "/units", SCALE("1", ""));
    assert_int_equal(world->status, 409);
}

/* The new revision has failed, and the old copy still runs on machine B. */
static void keeps_old_copy(struct world *world, const char *name)
{
    Fleet__Placement placement = FLEET__PLACEMENT__INIT, *list[] = {&placement};
    Fleet__Schedule body = FLEET__SCHEDULE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    place(world, name, ID_B);
    placement.unit = (char *)name;
    placement.from = (char *)ID_B;
    placement.to = (char *)ID_A;
    placement.handover = true;
    placement.if_generation = registry_unit(world->registry, name)->generation;
    body.placements = list;
    body.n_placements = 1;
    command.body_case = FLEET__COMMAND__BODY_SCHEDULE;
    command.schedule = &body;
    world_apply(world, &command);
    fake_scheduler_status(&world->scheduler, name, OUTCOME_FAILED, ID_A, "killed");
    fake_scheduler_report(&world->scheduler, name, ID_B, "active", true);
}

static void a_replica_runs_if_its_old_copy_does(void **state)
{
    struct world *world = *state;

    applies(world, APPLY("/bin/true", "2", ""));
    fake_scheduler_status(&world->scheduler, "web@1.service", OUTCOME_FAILED, ID_A, "killed");
    keeps_old_copy(world, "web@2.service");
    ask(world, "POST", V1 "/units", SCALE("1", ""));
    assert_int_equal(world->status, 409);
    keeps_old_copy(world, "web@1.service");
    applies(world, SCALE("1", ""));
}

#define ANNOUNCING(name, port, global)                                                                      \
    "{\"units\":[{\"name\":\"" name "\",\"apply\":true,\"desiredState\":\"launched\",\"options\":[" OPTION( \
        "Service", "ExecStart", "/bin/true") "," OPTION("X-Fleet", "Announce",                              \
                                                        port) "," OPTION("X-Fleet", "Global", global) "]}]}"

static void a_global_unit_is_warned_of_a_taken_port(void **state)
{
    struct world *world = *state;

    add_machine(world, ID_A, "alpha", "10.0.0.1", 1);
    applies(world, ANNOUNCING("shop.service", "80", "no"));
    place(world, "shop.service", ID_A);
    applies(world, ANNOUNCING("proxy.service", "81", "yes"));
    assert_lacks(world, "warnings");
    applies(world, ANNOUNCING("edge.service", "80", "yes"));
    assert_has(world, "port 80/tcp is taken by shop.service");
}

/* ---- jobs ---- */

#define JOB(name, program, more)                                                                            \
    "{\"units\":[{\"name\":\"" name "\",\"apply\":true,\"desiredState\":\"launched\",\"options\":[" OPTION( \
        "Service", "Type", "oneshot") "," OPTION("Service", "ExecStart",                                    \
                                                 program) "," OPTION("X-Fleet", "RunOnce", "yes") more      \
        "]}]}"
#define SUCCEEDED FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED

static void a_finished_job_runs_again_only_with_new_content(void **state)
{
    struct world *world = *state;
    const struct registry_unit *unit;

    applies(world, JOB("j.service", "/bin/true", ""));
    assert_lacks(world, "revision"); /* There is no rollout. */
    unit = registry_unit(world->registry, "j.service");
    record_run(world, "j.service", "0123456789abcdef", SUCCEEDED, 0);
    assert_int_equal(unit->desired, UNIT_STATE_INACTIVE);
    applies(world, JOB("j.service", "/bin/true", ""));
    assert_has(world, "\"action\":\"unchanged\",");
    assert_has(world, "\"desiredState\":\"inactive\"");
    assert_int_equal(unit->desired, UNIT_STATE_INACTIVE);
    applies(world, JOB("j.service", "/bin/true", "," OPTION("X-Fleet", "Labels", "app=shop")));
    assert_has(world, "\"action\":\"changed\"");
    assert_int_equal(unit->desired, UNIT_STATE_INACTIVE);
    applies(world, JOB("j.service", "/bin/false", ""));
    assert_int_equal(unit->desired, UNIT_STATE_LAUNCHED);
    assert_int_equal(unit->runs.finished, RUN_NONE);
}

#define REPLICAS "," OPTION("X-Fleet", "Replicas", "2")

static void finished_replicas_run_again_only_with_new_content(void **state)
{
    struct world *world = *state;

    applies(world, JOB("j@.service", "/bin/true", REPLICAS));
    record_run(world, "j@1.service", "0123456789abcdef", SUCCEEDED, 0);
    record_run(world, "j@2.service", "ABCDEFGHIJKLMNOP", SUCCEEDED, 0);
    applies(world, JOB("j@.service", "/bin/true", REPLICAS));
    assert_has(world, "\"action\":\"unchanged\"");
    assert_int_equal(registry_unit(world->registry, "j@1.service")->desired, UNIT_STATE_INACTIVE);
    applies(world, JOB("j@.service", "/bin/false", REPLICAS));
    assert_int_equal(registry_unit(world->registry, "j@1.service")->desired, UNIT_STATE_LAUNCHED);
    assert_int_equal(registry_unit(world->registry, "j@2.service")->desired, UNIT_STATE_LAUNCHED);
}

/* One replica on each machine, and a new one before the old one stops. */
#define START_FIRST "," OPTION("X-Fleet", "UpdateOrder", "start-first")
#define APART       "," OPTION("X-Fleet", "Conflicts", "web@*") START_FIRST
#define MAX_PER(n)  "," OPTION("X-Fleet", "MaxPer", "machine=" n) START_FIRST

static void what_needs_a_free_machine_is_refused_if_there_is_none(void **state)
{
    struct world *world = *state;

    add_machine(world, ID_A, "host-a", "10.0.0.1", 1);
    add_machine(world, ID_B, "host-b", "10.0.0.2", 2);
    ask(world, "POST", V1 "/units", APPLY("/bin/true", "2", APART));
    assert_error(
        world, 400,
        "unit web@.service: UpdateOrder=start-first needs a machine without a replica, but there are 2 "
        "replicas, each on a machine of its own, and 2 machines; use UpdateOrder=stop-first");
    applies(world, APPLY("/bin/true", "1", APART));
    ask(world, "POST", V1 "/units", APPLY("/bin/true", "2", APART));
    assert_int_equal(world->status, 400);
    applies(world, "{\"units\":[{\"name\":\"" WEB "\",\"replicas\":2}]}");
    ask(world, "POST", V1 "/units", APPLY("/bin/false", "1", APART));
    assert_int_equal(world->status, 400); /* The cluster keeps two. */
    ask(world, "POST", V1 "/units", APPLY("/bin/true", "2", MAX_PER("1")));
    assert_error(world, 400, "unit web@.service: UpdateOrder=start-first needs a machine without a replica");
    ask(world, "POST", V1 "/units", APPLY("/bin/true", "2", MAX_PER("2")));
    assert_int_equal(world->status, 200);
}

/* ---- folders ---- */

/* Applies a folder with these units (words, without their ".service"); 'more' are further members. */
static void apply_folder(struct world *world, const char *folder, const char *units, const char *program,
                         const char *more)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(strbuf_done) struct strbuf body = {0};

    strlist_add_split(&names, units, ' ');
    strbuf_addf(&body, "{\"folders\":[\"%s\"]%s,\"units\":[", folder, more);
    for (size_t i = 0; i < names.count; i++)
        strbuf_addf(&body,
                    "%s{\"name\":\"%s.service\",\"apply\":true,\"folder\":0,\"desiredState\":\"launched\","
                    "\"options\":[" OPTION("Service", "ExecStart", "%s") "]}",
                    i > 0 ? "," : "", names.items[i], program);
    strbuf_add(&body, "]}");
    ask(world, "POST", V1 "/units", body.text);
}

#define PRUNE ",\"prune\":true"

static void assert_units(const struct world *world, const char *expected)
{
    _cleanup_(strbuf_done) struct strbuf names = {0};
    size_t count;
    const struct registry_unit *const *units = registry_units(world->registry, &count);

    for (size_t i = 0; i < count; i++)
        strbuf_addf(&names, "%s%.*s", i > 0 ? " " : "", (int)strcspn(units[i]->name, "."), units[i]->name);
    assert_string_equal(names.text, expected);
}

static void a_folder_prunes_nothing_of_another_one(void **state)
{
    struct world *world = *state;

    apply_folder(world, "a", "common a1 a2", "/bin/true", "");
    apply_folder(world, "b", "common b1", "/bin/true", PRUNE);
    assert_int_equal(world->status, 200);
    assert_units(world, "a1 a2 b1 common");
    apply_folder(world, "a", "a1", "/bin/true", PRUNE); /* The common unit came from b last. */
    assert_int_equal(world->status, 200);
    assert_units(world, "a1 b1 common");
    apply_folder(world, "b", "b1", "/bin/true", PRUNE);
    assert_int_equal(world->status, 200);
    assert_units(world, "a1 b1");
}

static void taken_units_are_named(void **state)
{
    static const struct {
        const char *folder, *units, *program;
        bool warns, is_taken;
    } steps[] = {
        {"./shop", "db web", "/bin/a", false, false},
        {"./shop", "db web cache", "/bin/b", false, false},    /* A clone. */
        {"/srv/shop", "db web cache", "/bin/b", false, false}, /* A copy outside git. */
        {"/ci/1/shop", "db web cache", "/bin/c", false, false},
        {"./shop", "db web cache", "/bin/c", true, false}, /* It was only moved into a repository. */
        {"/srv/staging/shop", "db web queue", "/bin/b", true, true},
        {"./deploy", "db web", "/bin/c", true, true},  /* It was renamed. */
        {"./deploy", "db wiki", "/bin/d", true, true}, /* Another repository. */
    };
    struct world *world = *state;

    for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
        apply_folder(world, steps[i].folder, steps[i].units, steps[i].program, "");
        assert_int_equal(world->status, 200);
        assert_int_equal(strstr(world->body, "takes it over") != NULL, steps[i].warns);
        assert_int_equal(strstr(world->body, "\"taken\":true") != NULL, steps[i].is_taken);
    }
}

static void destroy_all(struct world *world)
{
    for (size_t count; (count = registry_unit_count(world->registry)) > 0;) {
        _cleanup_(freep) char *path =
            xasprintf(V1 "/units/%s", registry_units(world->registry, &count)[0]->name);

        ask(world, "DELETE", path, NULL);
        assert_int_equal(world->status, 204);
    }
}

static void only_a_clone_prunes(void **state)
{
    static const struct {
        const char *first, *second, *origin, *units, *left;
    } cases[] = {
        {"C1 R1", "R1", "ci", "db www", "db www"},    /* A shallow clone. */
        {"C1 R1", "C1 R1 R2", "ci", "db", "db"},      /* A second remote. */
        {"C1 P1", "C1 R1", "pc", "db www", "db www"}, /* It was pushed later. */
        {"C1 P1", "C2 P1", "pc", "db", "db"},         /* An amended first commit. */
        {"C1 R1", "", "ci", "db", "db"},              /* An older client. */
        {"", "R1", "ci", "db", "db"},
        {"", "R1", "pc", "db www", "db www"},
        {"C1 R1", "C1 R2", "ci", "db", "db web"}, /* One template. */
        {"C1 R1 R3", "C1 R2 R3", "pc", "db", "db web"},
        {"C1 P1", "C2 R2", "ci", "db", "db web"},
        {"R1", "R2", "pc", "wiki", "db web wiki"}, /* One workspace. */
    };
    struct world *world = *state;

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *first = xasprintf(",\"origins\":[\"pc\"],\"repositories\":[\"%s\"]",
                                                 cases[i].first),
                              *second = xasprintf(PRUNE ",\"origins\":[\"%s\"],\"repositories\":[\"%s\"]",
                                                  cases[i].origin, cases[i].second);
        uint64_t version;

        apply_folder(world, "./deploy", "db web", "/bin/true", first);
        apply_folder(world, "./deploy", cases[i].units, "/bin/true", second);
        assert_int_equal(world->status, 200);
        assert_units(world, cases[i].left);
        version = registry_version(world->registry);
        apply_folder(world, "./deploy", cases[i].units, "/bin/true", second);
        assert_int_equal(registry_version(world->registry), version);
        destroy_all(world);
    }
}

#define FROM(origin, marks) ",\"origins\":[\"" origin "\"],\"repositories\":[\"" marks "\"]"

static void a_directory_stays_its_application_when_it_comes_under_git(void **state)
{
    struct world *world = *state;

    apply_folder(world, "/desk/shop", "db web old", "/bin/a", FROM("pc:/desk/shop", ""));
    apply_folder(world, "./shop", "db web new", "/bin/b", PRUNE FROM("pc:/desk/shop", "C1 R2"));
    assert_lacks(world, "takes it over");
    assert_null(registry_unit(world->registry, "old.service"));
    apply_folder(world, "/desk/shop", "db web new", "/bin/c", FROM("pc:/desk/shop", ""));
    assert_lacks(world, "takes it over");
}

static void a_doubtful_repository_prunes_nothing(void **state)
{
    static const char *const firsts[] = {FROM("pc", ""), FROM("pc", "C1 P1"), FROM("pc", "C2 P2")};
    struct world *world = *state;

    for (size_t i = 0; i < ARRAY_SIZE(firsts); i++) {
        apply_folder(world, "./deploy", "db web", "/bin/a", firsts[i]);
        apply_folder(world, "./deploy", "db wiki", "/bin/b", PRUNE FROM("ci", "C1 P2"));
        assert_error(world, 400, "pruning would destroy units that may be from ./deploy of another");
        apply_folder(world, "./deploy", "db wiki", "/bin/b", FROM("ci", "C1 P2"));
        assert_has(world, "\"taken\":true");
        apply_folder(world, "./deploy", "db wiki", "/bin/c", PRUNE FROM("other", "C1 P2"));
        assert_int_equal(world->status, 200);
        assert_lacks(world, "takes it over");
        assert_units(world, "db web wiki");
        destroy_all(world);
    }
}

/* The first directory has "a b c". The second one is on another computer, and changes all its files. */
static void a_pipeline_prunes_its_own_units(void **state)
{
    static const struct {
        const char *first, *first_marks, *second, *second_marks, *units;
        const char *spared; /* NULL: it prunes without a warning. */
    } cases[] = {
        {"./d", "", "./d", "C1 R1 N1", "a b", NULL}, /* The first run after an upgrade. */
        {"./d", "", "./d", "C1 R1 N1", "a b x", NULL},
        {"./d", "C1 P1", "./d", "C1 P2", "a b x", NULL}, /* No remotes. */
        {"./d", "C1 P1", "./d", "C1 R1 N1", "a b x", NULL},
        {"./d", "C1 R1 N1", "./d", "C1 R2 N1", "a b x", NULL},                /* Another form of the URL. */
        {"./d", "C1 R1 N1", "./d", "C1 R2 N1", "a x", "b.service c.service"}, /* A fork. */
        {"./d", "C1 R1 N1", "./d", "C1 R2 N2", "a b", "c.service"},           /* One template. */
        {"./d", "C1 R1 R3 N1 N3", "./d", "C1 R2 R3 N2 N3", "a b", "c.service"},
        {"./d", "C1 R1 N1", "./d", "C2 R2 N1", "a b", "c.service"}, /* Only the name agrees. */
        {"./d", "R1 N1", "./d", "R2 N1", "a b", "c.service"},
        {"/1/d", "", "/2/d", "", "a b", NULL}, /* Outside git. */
        {"/1/d", "", "/2/d", "", "a b c x", NULL},
        {"/1/d", "", "/2/d", "", "a b x", "c.service"},
        {"/1/d", "", "/2/d", "", "a", "b.service c.service"},
        {"/1/d", "", "/2/e", "", "a b", "c.service"},
    };
    struct world *world = *state;

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *first = xasprintf(FROM("pc", "%s"), cases[i].first_marks),
                              *second = xasprintf(PRUNE FROM("ci", "%s"), cases[i].second_marks),
                              *left = xasprintf("former application: %s\"", cases[i].spared ?: "");

        apply_folder(world, cases[i].first, "a b c", "/bin/a", first);
        apply_folder(world, cases[i].second, cases[i].units, "/bin/b", second);
        if (world->status != 200 || (strstr(world->body, "warnings") != NULL) != (cases[i].spared != NULL))
            fail_msg("case %zu: %s", i, world->body);
        if (cases[i].spared == NULL) {
            assert_units(world, cases[i].units);
        } else {
            assert_has(world, left);
            assert_non_null(registry_unit(world->registry, "c.service"));
        }
        destroy_all(world);
    }
}

static void a_fork_at_the_same_path_prunes_nothing(void **state)
{
    struct world *world = *state;

    apply_folder(world, "./d", "a", "/bin/a", FROM("ci", "C1 R1 N1"));
    apply_folder(world, "./d", "b", "/bin/a", PRUNE FROM("ci", "C1 R2 N1"));
    assert_units(world, "a b");
}

static void a_later_copy_prunes_what_an_earlier_one_lacked(void **state)
{
    struct world *world = *state;

    apply_folder(world, "/1/d", "a b", "/bin/a", FROM("ci:/1/d", ""));
    apply_folder(world, "/2/d", "a", "/bin/a", FROM("ci:/2/d", ""));
    assert_lacks(world, "warnings");
    apply_folder(world, "/3/d", "a", "/bin/a", PRUNE FROM("ci:/3/d", ""));
    assert_units(world, "a");
    apply_folder(world, "/3/d", "renamed", "/bin/a", PRUNE FROM("ci:/3/d", ""));
    assert_units(world, "renamed");
}

static void new_paths_displace_no_remote(void **state)
{
    struct world *world = *state;

    for (unsigned run = 0; run < 8; run++) {
        _cleanup_(freep) char *from = xasprintf(FROM("ci%u", "C11111111 P%08u"), run, run);

        apply_folder(world, "./d", "a b", "/bin/a", from);
    }
    apply_folder(world, "./d", "a b", "/bin/a", FROM("pc", "C11111111 R11111111"));
    apply_folder(world, "./d", "a", "/bin/a", PRUNE FROM("other", "C11111111 R22222222"));
    assert_units(world, "a b");
}

static void set_level(struct world *world, unsigned level)
{
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.level = level;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    world_apply(world, &command);
}

static void restore_from_snapshot(struct registry *registry)
{
    struct registry_snapshot *snapshot = registry_snapshot_new(registry);
    _cleanup_(strbuf_done) struct strbuf bytes = {0};

    for (size_t i = 0; i < snapshot->count; i++)
        strbuf_add_bytes(&bytes, snapshot->pieces[i].base, snapshot->pieces[i].size);
    registry_snapshot_free(registry, snapshot);
    assert_int_equal(registry_restore(registry, bytes.text, bytes.size, NULL), 0);
}

static void units_get_their_application_name_after_an_upgrade(void **state)
{
    struct world *world = *state;
    uint64_t generation, version;

    set_level(world, FEATURE_LEVEL_APPLICATION_NAMES - 1);
    apply_folder(world, "./shop", "db", "/bin/true", "");
    generation = registry_unit(world->registry, "db.service")->generation;
    ask(world, "GET", V1 "/applications", NULL);
    assert_non_null(strstr(world->body, "3.0.0 or newer"));
    set_level(world, FEATURE_LEVEL_APPLICATION_NAMES);
    ask(world, "GET", V1 "/applications", NULL);
    assert_null(strstr(world->body, "shop"));

    apply_folder(world, "./shop", "db", "/bin/true", "");
    assert_null(strstr(world->body, "warnings"));
    assert_int_equal(registry_unit(world->registry, "db.service")->generation, generation);
    restore_from_snapshot(world->registry);
    ask(world, "GET", V1 "/applications", NULL);
    assert_non_null(strstr(world->body, "\"name\":\"shop\""));
    version = registry_version(world->registry);
    apply_folder(world, "./shop", "db", "/bin/true", "");
    assert_int_equal(registry_version(world->registry), version);
}

static void most_units_of_a_folder_are_never_pruned(void **state)
{
    struct world *world = *state;

    apply_folder(world, "units", "common a1 a2", "/bin/true", "");
    apply_folder(world, "units", "common b1", "/bin/true", PRUNE); /* Another folder of this name. */
    assert_error(
        world, 400,
        "pruning would destroy 2 of the 3 units of directory units, and never destroys more than half. To "
        "destroy them anyway: fleetctl destroy a1.service a2.service\"");
    assert_units(world, "a1 a2 common");
}

static void a_unit_that_was_changed_since_is_not_pruned(void **state)
{
    struct world *world = *state;
    char more[64];

    apply_folder(world, "units", "a b", "/bin/true", "");
    snprintf(more, sizeof more, PRUNE ",\"ifVersion\":%" PRIu64, registry_version(world->registry));
    apply_folder(world, "units", "b", "/bin/false", "");
    apply_folder(world, "units", "a", "/bin/true", more);
    assert_error(world, 409, "unit b.service, which would be destroyed: ");
    assert_has(world, "it has changed in the meantime (revision 2)");
    assert_units(world, "a b");
    snprintf(more, sizeof more, PRUNE ",\"ifVersion\":%" PRIu64, registry_version(world->registry));
    apply_folder(world, "units", "a", "/bin/true", more);
    assert_units(world, "a");
}

/* ---- paused rollouts ---- */

static void a_restart_brings_no_paused_content(void **state)
{
    struct world *world = *state;
    const struct registry_unit *replica;

    applies(world, APPLY("/bin/true", "1", "," OPTION("X-Fleet", "UpdateParallel", "1")));
    applies(world, APPLY("/bin/false", "1", "," OPTION("X-Fleet", "UpdateParallel", "1")));
    ask(world, "POST", V1 "/rollouts", "{\"action\":\"pause\",\"units\":[\"" WEB "\"]}");
    assert_int_equal(world->status / 100, 2);
    ask(world, "POST", V1 "/units", "{\"units\":[{\"name\":\"" WEB "\",\"restart\":true}]}");
    assert_error(world, 400, "unit web@.service: the rollout of revision 2 is paused. ");
    assert_has(world, "fleetctl resume");
    assert_has(world, "fleetctl rollback");
    assert_has(world, "fleetctl restart --all-at-once");

    replica = registry_unit(world->registry, "web@1.service");
    assert_int_equal(replica->restart, 0);
    applies(world, "{\"allAtOnce\":true,\"units\":[{\"name\":\"" WEB "\",\"restart\":true}]}");
    assert_true(replica->restart > 0);
    assert_non_null(strstr(replica->content->text, "/bin/true"));
    assert_int_equal(registry_rollout(registry_unit(world->registry, WEB))->state, ROLLOUT_PAUSED);
    assert_has(world, "\"pausedRevision\":2");
}

/* ---- machines ---- */

static void a_running_unit_is_not_taken_from_all_machines(void **state)
{
    struct world *world = *state;

    add_machine(world, ID_A, "host-a", "10.0.0.1", 1);
    add_machine(world, ID_B, "host-b", "10.0.0.2", 2);
    applies(world, APPLY("/bin/true", "2", "," OPTION("X-Fleet", "MachineMetadata", "hostname=host-a")));
    ask(world, "POST", V1 "/units",
        APPLY("/bin/true", "2", "," OPTION("X-Fleet", "MachineMetadata", "hostnmae=host-a")));
    assert_error(world, 400,
                 "unit web@.service: web@1.service would be stopped, because no machine has "
                 "MachineMetadata=hostnmae=host-a\"");
    ask(world, "POST", V1 "/units", APPLY("/bin/true", "2", "," OPTION("X-Fleet", "MachineID", "host-c")));
    assert_error(world, 400,
                 "unit web@.service: web@1.service would be stopped, because no machine has "
                 "MachineID=host-c\"");
    ask(world, "POST", V1 "/units",
        APPLY("/bin/true", "2",
              "," OPTION("X-Fleet", "MachineMetadata",
                         "hostname=host-a") "," OPTION("X-Fleet", "MachineMetadata", "machine-id=" ID_B)));
    assert_error(world, 400,
                 "unit web@.service: web@1.service would be stopped, because no machine has all of its "
                 "MachineMetadata=\"");
    applies(world, APPLY("/bin/true", "2", "," OPTION("X-Fleet", "MachineMetadata", "hostname=host-b")));
}

static void what_does_not_run_may_wait_for_a_machine(void **state)
{
    struct world *world = *state;

    add_machine(world, ID_A, "host-a", "10.0.0.1", 1);
    applies(world, APPLY("/bin/true", "1", "," OPTION("X-Fleet", "MachineID", "host-b")));
    applies(world, APPLY("/bin/true", "1", "," OPTION("X-Fleet", "MachineID", "host-c")));
    applies(world, APPLY("/bin/true", "1", ""));
    applies(world, "{\"units\":[{\"name\":\"" WEB "\",\"stop\":true}]}");
    applies(world, APPLY("/bin/true", "1", "," OPTION("X-Fleet", "MachineID", "host-b")));
}

/* Asserts that each item of the last answer's list has the same members, and returns how many items there
 * are. */
static size_t check_members(const struct world *world)
{
    static const char *const names[] = {"name",       "revision", "hash",     "state",     "reason",
                                        "failed",     "healthy",  "user",     "message",   "created",
                                        "changed",    "updated",  "waitsFor", "instances", "healthyInstances",
                                        "canRollBack"};
    _cleanup_(json_decrefp) json_t *answer = json_loads(world->body, 0, NULL);
    const json_t *list = json_object_get(answer, "rollouts"), *item;
    size_t i;

    json_array_foreach (list, i, item) {
        assert_int_equal(json_object_size(item), ARRAY_SIZE(names));
        for (size_t n = 0; n < ARRAY_SIZE(names); n++)
            assert_non_null(json_object_get(item, names[n]));
    }
    return json_array_size(list);
}

static void rollouts_have_the_same_members_in_every_state(void **state)
{
    struct world *world = *state;

    applies(world, APPLY("/bin/true", "3", ""));
    for (unsigned rolls = 0; rolls <= 1; rolls++) {
        world->scheduler.rolls = rolls == 1;
        ask(world, "GET", V1 "/rollouts", NULL);
        assert_int_equal(check_members(world), 1);
    }
    ask(world, "POST", V1 "/rollouts", "{\"units\":[\"" WEB "\"],\"action\":\"pause\"}");
    assert_int_equal(world->status, 204);
    ask(world, "GET", V1 "/rollouts", NULL);
    assert_int_equal(check_members(world), 1);
}

static void a_pause_says_who_and_why(void **state)
{
    struct world *world = *state;

    applies(world, APPLY("/bin/true", "3", ""));
    world->scheduler.rolls = true;
    ask(world, "POST", V1 "/rollouts",
        "{\"units\":[\"" WEB "\"],\"action\":\"pause\",\"message\":\"lunch\"}");
    assert_int_equal(world->status, 204);
    ask(world, "GET", V1 "/rollouts", NULL);
    assert_has(world, "\"paused by ");
    assert_has(world, ": lunch\"");
    assert_has(world, "\"waitsFor\":\"\"");
}

/* By name, or by machine if the unit is global. */
static void failed_instances_are_named(void **state)
{
    struct world *world = *state;
    char *failed[] = {(char *)"web@2.service", (char *)ID_A};
    Fleet__RolloutChange change = FLEET__ROLLOUT_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeRollouts body = FLEET__CHANGE_ROLLOUTS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    applies(world, APPLY("/bin/true", "3", ""));
    change.unit = (char *)WEB;
    change.revision = 1;
    change.step = FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE;
    change.failed = failed;
    change.n_failed = ARRAY_SIZE(failed);
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_ROLLOUTS;
    command.change_rollouts = &body;
    world_apply(world, &command);
    ask(world, "GET", V1 "/rollouts", NULL);
    assert_has(world, "\"failed\":[{\"machineID\":\"\",\"name\":\"web@2.service\"},"
                      "{\"machineID\":\"" ID_A "\",\"name\":\"" WEB "\"}]");
}

static void a_replica_names_its_template(void **state)
{
    struct world *world = *state;

    applies(world, APPLY("/bin/true", "3", ""));
    ask(world, "POST", V1 "/rollouts", "{\"units\":[\"web@1.service\"],\"action\":\"rollback\"}");
    assert_error(world, 400,
                 "unit web@1.service is a replica, and gets its unit file from web@.service: name the "
                 "template instead\"");
    ask(world, "GET", V1 "/rollouts/web@1.service", NULL);
    assert_error(world, 404, "unit web@1.service is a replica, and gets its unit file from web@.service");
}

#define ROLLOUT_TEST(name) cmocka_unit_test_setup_teardown(name, world_setup_newest, world_teardown)

/* ---- timers ---- */

#define TIMED(type, calendar, more)                                                                        \
    "{\"units\":[{\"name\":\"t.service\",\"apply\":true,\"desiredState\":\"loaded\",\"options\":[" OPTION( \
        "Service", "Type", type) "]},{\"name\":\"t.timer\",\"apply\":true,\"desiredState\":\"launched\","  \
                                 "\"options\":[" OPTION("Timer", "OnCalendar", calendar) more "]}]}"
#define START_TIMED "{\"units\":[{\"name\":\"t.service\",\"desiredState\":\"launched\"}]}"

static void a_timers_service_is_loaded_again_without_a_stop(void **state)
{
    struct world *world = *state;
    const struct registry_unit *unit;

    applies(world, TIMED("oneshot", "05:00", ""));
    unit = registry_unit(world->registry, "t.service");
    applies(world, START_TIMED);
    applies(world, TIMED("oneshot", "05:00", ""));
    assert_int_equal(unit->desired, UNIT_STATE_LOADED);
    assert_int_equal(unit->runs.stop, 0);

    applies(world, TIMED("simple", "05:00", "")); /* It may be a daemon. */
    applies(world, START_TIMED);
    applies(world, TIMED("simple", "05:00", ""));
    assert_int_equal(unit->desired, UNIT_STATE_LAUNCHED);
}

static void only_a_new_schedule_must_be_in_the_future(void **state)
{
    struct world *world = *state;

    applies(world, TIMED("oneshot", "2100-01-01", ""));
    world->now_ms += UINT64_C(140) * 365 * 24 * 3600 * 1000;
    applies(world, TIMED("oneshot", "2100-01-01", "," OPTION("Timer", "Persistent", "yes")));
    ask(world, "POST", V1 "/units", TIMED("oneshot", "2100-01-02", ""));
    assert_int_equal(world->status, 400);
    assert_has(world, "never elapses: its date has passed");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        ROLLOUT_TEST(the_same_content_changes_nothing),
        ROLLOUT_TEST(a_timers_service_is_loaded_again_without_a_stop),
        ROLLOUT_TEST(only_a_new_schedule_must_be_in_the_future),
        ROLLOUT_TEST(a_scaled_number_stays_until_the_line_changes),
        ROLLOUT_TEST(running_replicas_stay_while_a_remaining_one_is_down),
        ROLLOUT_TEST(a_replica_on_an_unheard_machine_may_be_running),
        ROLLOUT_TEST(a_replica_runs_if_its_old_copy_does),
        ROLLOUT_TEST(a_global_unit_is_warned_of_a_taken_port),
        ROLLOUT_TEST(a_finished_job_runs_again_only_with_new_content),
        ROLLOUT_TEST(finished_replicas_run_again_only_with_new_content),
        ROLLOUT_TEST(what_needs_a_free_machine_is_refused_if_there_is_none),
        ROLLOUT_TEST(a_folder_prunes_nothing_of_another_one),
        ROLLOUT_TEST(taken_units_are_named),
        ROLLOUT_TEST(only_a_clone_prunes),
        ROLLOUT_TEST(a_directory_stays_its_application_when_it_comes_under_git),
        ROLLOUT_TEST(a_doubtful_repository_prunes_nothing),
        ROLLOUT_TEST(a_pipeline_prunes_its_own_units),
        ROLLOUT_TEST(a_fork_at_the_same_path_prunes_nothing),
        ROLLOUT_TEST(a_later_copy_prunes_what_an_earlier_one_lacked),
        ROLLOUT_TEST(new_paths_displace_no_remote),
        cmocka_unit_test_setup_teardown(units_get_their_application_name_after_an_upgrade, world_setup,
                                        world_teardown),
        ROLLOUT_TEST(most_units_of_a_folder_are_never_pruned),
        ROLLOUT_TEST(a_unit_that_was_changed_since_is_not_pruned),
        ROLLOUT_TEST(a_restart_brings_no_paused_content),
        ROLLOUT_TEST(a_running_unit_is_not_taken_from_all_machines),
        ROLLOUT_TEST(what_does_not_run_may_wait_for_a_machine),
        ROLLOUT_TEST(rollouts_have_the_same_members_in_every_state),
        ROLLOUT_TEST(a_pause_says_who_and_why),
        ROLLOUT_TEST(failed_instances_are_named),
        ROLLOUT_TEST(a_transaction_must_not_outlast_the_leases),
        ROLLOUT_TEST(large_requests_are_proposed_one_by_one),
        ROLLOUT_TEST(a_dry_run_may_skip_the_preview),
        ROLLOUT_TEST(a_replica_names_its_template),
        cmocka_unit_test_setup_teardown(a_request_that_can_be_accepted_is_not_divided, world_setup_newest,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(a_client_is_asked_to_divide_many_replicas, world_setup_newest,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(a_waiting_response_names_its_own_revision, world_setup_newest,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(a_second_request_creates_no_more_replicas_at_once, world_setup_newest,
                                        world_teardown),
        cmocka_unit_test_setup_teardown(scaling_up_from_zero_needs_room, world_setup_newest, world_teardown),
        cmocka_unit_test_setup_teardown(the_response_waits_for_all_replicas, world_setup_newest,
                                        world_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
