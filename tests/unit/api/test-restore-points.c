/* SPDX-License-Identifier: Apache-2.0 */
/* GET /restore-points, and what POST /units and POST /rollbacks do with an update in one stop. */
#include <config.h>

#include <inttypes.h>

#include "base/alloc.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/releases/advice.h"
#include "raftstore/registry/restore_points/points.h"
#include "tests/unit/support/api-world.h"

#define WEB     "web.service"
#define OLD     "old.service"
#define MIGRATE "migrate.service"

#define RUNS(n) "[Service]\nExecStart=/bin/sleep " #n "\n"
#define WIKI(n) RUNS(n) "StateDirectory=wiki\n[X-Fleet]\nSticky=yes\nRollbackWithState=yes\n"
#define JOB(n)  RUNS(n) "Type=oneshot\n[X-Fleet]\nRunOnce=yes\n"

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

static void get(struct world *world, const char *path, const char *query)
{
    ask_raw(world, &(struct ask){"GET", path, query, .caller = &root});
}

/* Applies pairs of a name and a file as the directory /wiki. 'more' has further members of the body. */
static void apply(struct world *world, const char *more, const char *request_id, ...)
{
    json_t *units = json_array(), *body = json_loads(more, 0, NULL);
    const char *name;
    va_list ap;

    va_start(ap, request_id);
    while ((name = va_arg(ap, const char *)) != NULL)
        json_array_append_new(units, json_pack("{s:s, s:b, s:i, s:s, s:o}", "name", name, "apply", 1,
                                               "folder", 0, "desiredState", "launched", "options",
                                               options_of(va_arg(ap, const char *))));
    va_end(ap);
    json_object_update_missing_new(
        body, json_pack("{s:o, s:[s], s:[s]}", "units", units, "folders", "/wiki", "origins", "a"));
    if (post(world, V1 "/units", body, request_id) != 200)
        fail_msg("%s", world->body);
}

static void apply_second(struct world *world, const char *request_id)
{
    apply(world, "{\"prune\":true}", request_id, WEB, WIKI(2), MIGRATE, JOB(2), NULL);
}

static const struct registry_point *point_of(const struct world *world)
{
    return registry_points(world->registry) != NULL ? registry_points(world->registry)->prev : NULL;
}

/* As the leader does. */
static void step(struct world *world, enum point_phase to, const char *reason, const char *leak)
{
    Fleet__ChangePoint body = FLEET__CHANGE_POINT__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.id = point_of(world)->id;
    body.from = point_of(world)->phase;
    body.to = to;
    body.reason = (char *)reason;
    body.leak = (char *)leak;
    body.outcome = to == POINT_ENDED && point_of(world)->is_forced ? POINT_UNPROTECTED : POINT_UNDECIDED;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_POINT;
    command.change_point = &body;
    command.wall_ms = 1800000000000 + 1000 * to;
    world_apply(world, &command);
}

static void reach(struct world *world, enum point_phase phase, const char *leak)
{
    while (point_of(world)->phase < phase)
        step(world, point_of(world)->phase + 1, "", leak);
}

static unsigned undo(struct world *world, const char *members, const char *request_id)
{
    json_t *body = json_loads(members, 0, NULL);
    char id[REGISTRY_SET_KEY_SIZE];

    registry_application_of(world->registry, WEB, id);
    json_object_set_new(body, "application", json_string(id));
    return post(world, V1 "/rollbacks", body, request_id);
}

static int setup(void **state)
{
    const int r = world_setup_newest(state);
    struct world *world = *state;

    add_machine(world, ID_A, "alpha", "10.0.0.1", 1);
    apply(world, "{}", NULL, WEB, WIKI(1), MIGRATE, JOB(1), OLD, RUNS(1), NULL);
    assert_lacks(world, "restorePoint");
    has_started(world, WEB);
    return r;
}

static void assert_names_point(struct world *world)
{
    _cleanup_(freep) char *piece =
        xasprintf("\"restorePoint\":{\"applicationName\":\"wiki\",\"id\":%" PRIu64 "}", point_of(world)->id);

    assert_has(world, piece);
}

/* The response names no point any more, so only its diagnosis keeps a client from reporting success. */
static void an_unchanged_unit_waits_for_the_end_of_an_abort(void **state)
{
    struct world *world = *state;

    apply_second(world, NULL);
    reach(world, POINT_STOPPING, "");
    step(world, POINT_RESTARTING, "the copy has failed", "");
    fake_scheduler_status(&world->scheduler, WEB, OUTCOME_WAITING, ID_A, "it is starting");
    apply(world, "{}", NULL, WEB, WIKI(1), NULL);
    assert_has(world, "\"action\":\"unchanged\"");
    assert_lacks(world, "restorePoint");
    assert_has(world, "\"waiting\":\"" WEB " has not settled: it is starting\"");
}

static void a_change_names_its_point(void **state)
{
    struct world *world = *state;
    json_t *json;

    apply(world, "{\"dryRun\":true}", NULL, WEB, WIKI(2), NULL);
    assert_has(world, "\"stopsApplication\":\"wiki\"");
    assert_null(point_of(world));

    apply_second(world, "0123456789abcdef");
    assert_names_point(world);
    json = json_loads(world->body, 0, NULL); /* A job's run is awaited, and no rollout. */
    assert_null(json_object_get(json_array_get(json_object_get(json, "units"), 1), "revision"));
    json_decref(json);

    /* The same files again: the removed unit must stay for a return. */
    apply_second(world, NULL);
    assert_names_point(world);
    assert_non_null(registry_unit(world->registry, OLD));

    reach(world, POINT_KEPT, "");
    assert_null(registry_unit(world->registry, OLD));
    apply_second(world, "0123456789abcdef");
    assert_names_point(world);
    apply_second(world, NULL);
    assert_lacks(world, "restorePoint");
}

static void a_point_is_listed_with_its_parts(void **state)
{
    struct world *world = *state;

    apply_second(world, NULL);
    get(world, V1 "/data", NULL);
    assert_has(world, "\"updating\":true");
    reach(world, POINT_TRYING, "");
    step(world, POINT_RETURN_STOPPING, WEB ": it has crashed", "");
    get(world, V1 "/restore-points", NULL);
    assert_has(world, "\"failedRevision\":2,\"failedUnit\":\"" WEB "\"");
    assert_has(world,
               "{\"directories\":[\"wiki\"],\"hostname\":\"alpha\",\"machineID\":\"" ID_A "\",\"units\"");
    assert_has(world, "{\"change\":\"removed\",\"name\":\"" OLD "\"");
    reach(world, POINT_ENDED, "");
    get(world, V1 "/restore-points", NULL);
    assert_has(world, "\"replaced\":true");
    assert_has(world, "\"name\":\"" WEB "\",\"previousRevision\":1,\"returnRevision\":3,\"revision\":2}");
    get(world, V1 "/releases", NULL);
    assert_has(world, "\"outcome\":\"returned\"");
    get(world, V1 "/restore-points", "application=ab");
    assert_string_equal(world->body, "{\"restorePoints\":[]}");
    get(world, V1 "/data", NULL);
    assert_lacks(world, "updating");
}

static void a_reader_waits_for_a_change(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *query = NULL;
    unsigned answers;
    json_t *json;

    apply_second(world, NULL);
    get(world, V1 "/restore-points", "after=");
    json = json_loads(world->body, 0, NULL);
    query = xasprintf("after=%s", json_string_value(json_object_get(json, "version")));
    json_decref(json);
    answers = world->answers;
    get(world, V1 "/restore-points", query);
    world->now_ms += 1000;
    api_tick(world->api, world->now_ms);
    assert_int_equal(world->answers, answers);
    reach(world, POINT_COPYING, "");
    world->now_ms += 1000;
    api_tick(world->api, world->now_ms);
    assert_int_equal(world->answers, answers + 1);
    assert_has(world, "\"phase\":\"copying\"");
}

#define WITH_STATE "{\"withState\":true}"

static void a_rollback_discards_writes_only_by_request(void **state)
{
    static const struct {
        enum point_phase phase;
        const char *leak, *members;
        unsigned status;
        const char *said;
        enum point_phase after;
        bool discards;
    } cases[] = {
        {POINT_COPYING, "", "{}", 200, "\"aborts\":true", POINT_ENDED, false},
        {POINT_COPYING, "", "{\"dryRun\":true}", 200, "\"aborts\":true", POINT_COPYING, false},
        {POINT_COPYING, "", "{\"release\":1}", 200, "\"undoes\":2", POINT_ENDED, false},
        {POINT_COPYING, "", "{\"release\":2}", 409, "is being updated", POINT_COPYING, false},
        {POINT_STOPPING, "", WITH_STATE, 200, "\"aborts\":true", POINT_RESTARTING, false},
        {POINT_TRYING, "", "{}", 200, "\"toRevision\":1", POINT_RETURN_STOPPING, false},
        {POINT_TRYING, "a port", "{}", 409, "use --with-state", POINT_TRYING, false},
        {POINT_TRYING, "a port", WITH_STATE, 200, "\"toRevision\":1", POINT_RETURN_STOPPING, true},
        {POINT_KEPT, "", "{}", 200, "may have migrated", POINT_KEPT, false},
        {POINT_KEPT, "", WITH_STATE, 200, "\"returnsTo\":1", POINT_RETURN_PREPARING, true},
        {POINT_KEPT, "", "{\"withState\":true,\"dryRun\":true}", 200, "\"warnings\":[]", POINT_KEPT, true},
        {POINT_KEPT, "", "{\"withState\":true,\"release\":1}", 200, "\"undoes\":2", POINT_RETURN_PREPARING,
         true},
        {POINT_KEPT, "", "{\"withState\":true,\"release\":2}", 409, "--release=1 has one", POINT_KEPT, false},
        {POINT_KEPT, "", "{\"withState\":true,\"ifNewest\":1}", 409, "has arrived meanwhile", POINT_KEPT,
         false},
        {POINT_KEPT, "", "{\"restorePoint\":1}", 409, "has ended meanwhile", POINT_KEPT, false},
        {POINT_RETURN_CLOSING, "", WITH_STATE, 409, "going back already", POINT_RETURN_CLOSING, false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct world *world;

        setup((void **)&world);
        apply(world, "{}", NULL, WEB, WIKI(2), NULL);
        reach(world, cases[i].phase < POINT_KEPT ? cases[i].phase : POINT_KEPT, cases[i].leak);
        if (cases[i].phase > POINT_KEPT)
            undo(world, WITH_STATE, NULL);
        reach(world, cases[i].phase, "");
        if (undo(world, cases[i].members, NULL) != cases[i].status ||
            strstr(world->body, cases[i].said) == NULL || point_of(world)->phase != cases[i].after ||
            (strstr(world->body, "discardsSince") != NULL) != cases[i].discards)
            fail_msg("case %zu: %s: %s", i, point_phase_to_string(point_of(world)->phase), world->body);
        world_teardown((void **)&world);
    }
}

/* Its dry run has promised an abort. */
static void a_late_abort_discards_nothing(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *members = NULL;

    apply_second(world, NULL);
    members = xasprintf("{\"restorePoint\":%" PRIu64 "}", point_of(world)->id);
    reach(world, POINT_KEPT, "");
    assert_int_equal(undo(world, members, NULL), 409);
    assert_has(world, "use --with-state");
    assert_int_equal(undo(world, WITH_STATE, NULL), 409);
    assert_has(world, OLD " has been removed since");
    assert_int_equal(undo(world, "{\"withState\":true,\"force\":true}", NULL), 200);
    assert_has(world, "\"cause\":\"removed\"");
}

static void a_repeated_request_returns_only_once(void **state)
{
    struct world *world = *state;

    assert_int_equal(undo(world, WITH_STATE, NULL), 409);
    assert_has(world, "it has no restore point");
    apply(world, "{}", NULL, WEB, WIKI(2), NULL);
    for (unsigned i = 0; i < 2; i++) {
        assert_int_equal(undo(world, "{}", "abort-6789abcdef"), 200);
        assert_has(world, "\"restorePoint\"");
        assert_int_equal(registry_newest_revision(registry_unit(world->registry, WEB))->number, 3);
    }
    assert_int_equal(undo(world, WITH_STATE, NULL), 409);
    assert_has(world, "release 2 has got no restore point (aborted by root on alpha)");

    apply(world, "{}", NULL, WEB, WIKI(3), NULL);
    reach(world, POINT_KEPT, "");
    assert_int_equal(undo(world, WITH_STATE, "return-789abcdef"), 200);
    reach(world, POINT_ENDED, "");
    assert_int_equal(undo(world, WITH_STATE, "return-789abcdef"), 200);
    assert_has(world, "\"outcome\":\"undone\"");
    assert_int_equal(undo(world, WITH_STATE, NULL), 409);
    assert_has(world, "before release 4 already; to bring back a backup: fleetctl restore wiki/");
}

static void an_ended_point_says_why(void **state)
{
    struct world *world = *state;

    apply_second(world, NULL);
    reach(world, POINT_KEPT, "");
    step(world, POINT_ENDED, "it is seven days old", "");
    assert_int_equal(undo(world, WITH_STATE, NULL), 409);
    assert_has(world, "has ended (it is seven days old); to bring back a backup: fleetctl restore wiki/");
}

/* The directory has moved, so the application gets another ID. Only its new unit asks for the point. */
static void a_moved_application_prunes_after_its_verdict(void **state)
{
    struct world *world = *state;

    apply(world, "{\"prune\":true,\"folders\":[\"/srv/docs\"]}", NULL, "new.service",
          RUNS(2) "[X-Fleet]\nRollbackWithState=yes\n", WEB, WIKI(1), MIGRATE, JOB(1), NULL);
    assert_string_equal(point_of(world)->unit, "new.service");
    assert_non_null(registry_unit(world->registry, OLD));
    reach(world, POINT_TRYING, "");
    assert_int_equal(undo(world, WITH_STATE, NULL), 200);
    reach(world, POINT_ENDED, "");
    assert_int_equal(registry_unit(world->registry, OLD)->desired, UNIT_STATE_LAUNCHED);
}

/* The verdict would destroy the unit after fleet has said that it runs. */
static void a_unit_that_the_update_removes_cannot_be_kept(void **state)
{
    static const struct {
        enum point_phase phase;
        const char *desired;
        bool has_file;
        unsigned status;
    } rows[] = {
        {POINT_PREPARING, "launched", true, 409}, {POINT_PREPARING, "launched", false, 200},
        {POINT_TRYING, "launched", true, 409},    {POINT_TRYING, "launched", false, 409},
        {POINT_TRYING, "loaded", false, 409},     {POINT_TRYING, "inactive", false, 200},
        {POINT_KEPT, "launched", true, 200},
    };
    struct world *world = *state;

    apply_second(world, NULL);
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        json_t *unit = json_pack("{s:s, s:s}", "name", OLD, "desiredState", rows[i].desired);

        reach(world, rows[i].phase, "");
        if (rows[i].has_file)
            json_object_update_new(unit, json_pack("{s:b, s:o}", "apply", 1, "options", options_of(RUNS(1))));
        assert_int_equal(post(world, V1 "/units", json_pack("{s:[o]}", "units", unit), NULL), rows[i].status);
        if (rows[i].status == 409)
            assert_has(world, "wiki/ is being updated in one stop");
    }
}

/* The units start again where they were. */
static void an_update_warns_of_an_overfilled_machine(void **state)
{
    struct world *world = *state;

    apply(world, "{}", NULL, WEB, WIKI(2) "ReserveMemory=2G\n", NULL);
    assert_names_point(world);
    assert_has(world, "the new revision overfills alpha: 2G of 1G memory");
}

#define POOL RUNS(1) "[X-Fleet]\nReplicas=1\n"

static void a_running_instance_does_not_wait_with_its_template(void **state)
{
    struct world *world = *state;
    const struct registry_unit *own, *replica;
    json_t *units =
        json_pack("[{s:s, s:s, s:o}, {s:s, s:s}]", "name", "pool@.service", "desiredState", "inactive",
                  "options", options_of(POOL), "name", "pool@own.service", "desiredState", "launched");

    assert_int_equal(post(world, V1 "/units", json_pack("{s:o}", "units", units), NULL), 200);
    apply(world, "{}", NULL, WEB, WIKI(2), "pool@.service", POOL, NULL);
    own = registry_unit(world->registry, "pool@own.service");
    replica = registry_unit(world->registry, "pool@1.service");
    assert_null(registry_holding_point(world->registry, own, NULL));
    assert_non_null(registry_holding_point(world->registry, replica, NULL));
    reach(world, POINT_STOPPING, "");
    assert_non_null(registry_holding_point(world->registry, own, NULL));
}

static void a_template_that_the_update_removes_gets_no_more_replicas(void **state)
{
    static const struct {
        int replicas;
        unsigned status;
    } rows[] = {{2, 409}, {1, 200}, {0, 200}};
    struct world *world = *state;

    apply(world, "{}", NULL, WEB, WIKI(3), "pool@.service", POOL, NULL);
    reach(world, POINT_KEPT, "");
    apply_second(world, NULL);
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        json_t *body =
            json_pack("{s:[{s:s, s:i}]}", "units", "name", "pool@.service", "replicas", rows[i].replicas);

        assert_int_equal(post(world, V1 "/units", body, NULL), rows[i].status);
        if (rows[i].status == 409)
            assert_has(world, "wiki/ is being updated in one stop");
    }
}

#define KEYED(n) WIKI(n) "[Service]\nImportCredential=key\n"

static void set_key(struct world *world, const char *body)
{
    ask_raw(world,
            &(struct ask){"PUT", V1 "/credentials/key", NULL, body, "application/json", 1, .caller = &root});
    if (world->status / 100 != 2)
        fail_msg("%s", world->body);
}

/* The release has taken over the restart for a new credential, and then does not begin. */
static void an_aborted_update_hands_a_due_restart_back(void **state)
{
    struct world *world = *state;
    const struct registry_revision *rollout;

    world->secure = true;
    set_key(world, "{\"value\":\"b2xk\"}");
    apply(world, "{}", NULL, WEB, KEYED(2), NULL);
    reach(world, POINT_KEPT, "");
    has_started(world, WEB);
    set_key(world, "{\"value\":\"bmV3\"}");
    assert_int_not_equal(registry_due_restart(world->registry, registry_unit(world->registry, WEB)), 0);
    apply(world, "{}", NULL, WEB, KEYED(3), NULL);
    step(world, POINT_ENDED, "alpha does not respond", "");
    rollout = registry_rollout(registry_unit(world->registry, WEB));
    assert_non_null(rollout);
    assert_true(registry_is_outdated(rollout, registry_unit(world->registry, WEB)));
}

static void the_stop_is_the_restart_for_a_new_credential(void **state)
{
    struct world *world = *state;
    const struct registry_unit *unit;
    uint64_t restart;

    world->secure = true;
    set_key(world, "{\"value\":\"b2xk\"}");
    apply(world, "{}", NULL, WEB, KEYED(2), NULL);
    reach(world, POINT_KEPT, "");
    has_started(world, WEB);
    apply(world, "{}", NULL, WEB, KEYED(3), NULL);
    unit = registry_unit(world->registry, WEB);
    restart = unit->restart;
    set_key(world, "{\"value\":\"bmV3\"}");
    assert_int_equal(unit->restart, restart);
    reach(world, POINT_TRYING, "");
    assert_false(registry_is_outdated(registry_rollout(unit), unit));
}

static unsigned start(struct world *world, const char *name)
{
    return post(world, V1 "/units",
                json_pack("{s:[{s:s, s:s}]}", "units", "name", name, "desiredState", "launched"), NULL);
}

/* The leaders of the release and of the return may have any clocks. */
static void a_clock_decides_no_start_after_a_return(void **state)
{
    for (unsigned is_ahead = 0; is_ahead <= 1; is_ahead++) {
        struct world *world;

        setup((void **)&world);
        apply(world, "{}", NULL, WEB, WIKI(2), NULL);
        reach(world, POINT_KEPT, "");
        world->booted_wall_ms = is_ahead ? 1900000000000 : 0;
        apply(world, "{}", NULL, "new.service", RUNS(2), WEB, WIKI(2), NULL);
        assert_int_equal(undo(world, "{\"withState\":true,\"release\":1,\"force\":true}", NULL), 200);
        world->now_ms += 1000;
        reach(world, POINT_ENDED, "");
        assert_int_equal(start(world, "new.service"), 409);

        world->booted_wall_ms = 0;
        apply(world, "{}", NULL, "new.service", RUNS(3), WEB, WIKI(1), NULL);
        post(world, V1 "/units", json_pack("{s:[{s:s, s:b}]}", "units", "name", "new.service", "stop", 1),
             NULL);
        assert_int_equal(start(world, "new.service"), 200);
        world_teardown((void **)&world);
    }
}

static void only_a_release_starts_what_a_return_has_unloaded(void **state)
{
    for (enum point_phase phase = POINT_TRYING; phase <= POINT_KEPT; phase++) {
        struct world *world;

        setup((void **)&world);
        apply(world, "{}", NULL, WEB, WIKI(2), "new.service", RUNS(2), NULL);
        reach(world, phase, "");
        assert_int_equal(undo(world, WITH_STATE, NULL), 200);
        reach(world, POINT_ENDED, "");
        assert_int_equal(start(world, "new.service"), 409);
        assert_has(world, "may migrate that data again");
        assert_int_equal(start(world, MIGRATE), 200);

        apply(world, "{}", NULL, WEB, WIKI(3), "new.service", RUNS(2), NULL);
        reach(world, POINT_KEPT, "");
        post(world, V1 "/units", json_pack("{s:[{s:s, s:b}]}", "units", "name", "new.service", "stop", 1),
             NULL);
        assert_int_equal(start(world, "new.service"), 200);
        world_teardown((void **)&world);
    }
}

/* The copy fails, so that the forced release continues with ordinary rollouts. */
static void a_forced_release_neither_starts_nor_trusts_a_rejected_revision(void **state)
{
    struct world *world = *state;
    const struct registry_unit *added;

    for (int is_second = 0; is_second <= 1; is_second++) {
        apply(world, "{}", NULL, WEB, WIKI(2), "new.service", is_second ? RUNS(4) : RUNS(2), NULL);
        reach(world, POINT_TRYING, "");
        assert_int_equal(undo(world, WITH_STATE, NULL), 200);
        reach(world, POINT_ENDED, "");
        assert_int_equal(start(world, "new.service"), 409);
    }
    apply(world, "{\"allowSharing\":true}", NULL, WEB, WIKI(3), "new.service", RUNS(3), NULL);
    reach(world, POINT_COPYING, "");
    step(world, POINT_ENDED, "the disk is full", "");
    assert_int_equal(point_of(world)->outcome, POINT_UNPROTECTED);
    added = registry_unit(world->registry, "new.service");
    assert_non_null(strstr(added->content->text, "sleep 3"));
    assert_null(registry_last_healthy(added));
    assert_int_equal(undo(world, "{\"dryRun\":true}", NULL), 200);
    assert_has(world, "\"cause\":\"added\",\"name\":\"new.service\"");
}

/* Only the added job has the option. Its second attempt has the same file. */
static void an_added_migration_gets_a_point(void **state)
{
    struct world *world = *state;

    for (int attempt = 1; attempt <= 2; attempt++) {
        apply(world, "{}", NULL, "schema.service", JOB(2) "RollbackWithState=yes\n", OLD, RUNS(2), NULL);
        assert_non_null(registry_open_points(world->registry));
        assert_non_null(
            registry_holding_point(world->registry, registry_unit(world->registry, "schema.service"), NULL));
        reach(world, POINT_TRYING, "");
        assert_int_equal(point_of(world)->part_count, 1);
        assert_int_equal(undo(world, WITH_STATE, NULL), 200);
        reach(world, POINT_ENDED, "");
        assert_int_equal(registry_unit(world->registry, "schema.service")->desired, UNIT_STATE_INACTIVE);
    }
}

/* The first revision of the added unit has failed, so the whole release cannot be undone. */
static void the_advice_is_no_rollback_that_is_refused(void **state)
{
    struct world *world = *state;
    Fleet__RolloutChange pause = FLEET__ROLLOUT_CHANGE__INIT, *list[] = {&pause};
    Fleet__ChangeRollouts body = FLEET__CHANGE_ROLLOUTS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    _cleanup_(freep) char *argument = NULL;

    apply(world, "{}", NULL, "new.service", RUNS(1), NULL);
    pause.unit = (char *)"new.service";
    pause.revision = 1;
    pause.step = FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE;
    pause.failed = &pause.unit;
    pause.n_failed = 1;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_ROLLOUTS;
    command.change_rollouts = &body;
    world_apply(world, &command);
    apply(world, "{}", NULL, "new.service", RUNS(2), OLD, RUNS(2), NULL);
    assert_int_equal(undo(world, "{\"dryRun\":true}", NULL), 409);
    argument = release_rollback_argument(world->registry, registry_unit(world->registry, OLD));
    assert_string_equal(argument, OLD);
}

#define TEST_WIKI(name) cmocka_unit_test_setup_teardown(name, setup, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_WIKI(a_change_names_its_point),
        TEST_WIKI(a_point_is_listed_with_its_parts),
        TEST_WIKI(a_reader_waits_for_a_change),
        cmocka_unit_test(a_rollback_discards_writes_only_by_request),
        cmocka_unit_test(only_a_release_starts_what_a_return_has_unloaded),
        TEST_WIKI(a_forced_release_neither_starts_nor_trusts_a_rejected_revision),
        cmocka_unit_test(a_clock_decides_no_start_after_a_return),
        TEST_WIKI(a_moved_application_prunes_after_its_verdict),
        TEST_WIKI(a_running_instance_does_not_wait_with_its_template),
        TEST_WIKI(a_template_that_the_update_removes_gets_no_more_replicas),
        TEST_WIKI(an_update_warns_of_an_overfilled_machine),
        TEST_WIKI(a_unit_that_the_update_removes_cannot_be_kept),
        TEST_WIKI(an_aborted_update_hands_a_due_restart_back),
        TEST_WIKI(the_stop_is_the_restart_for_a_new_credential),
        TEST_WIKI(an_added_migration_gets_a_point),
        TEST_WIKI(the_advice_is_no_rollback_that_is_refused),
        TEST_WIKI(a_late_abort_discards_nothing),
        TEST_WIKI(a_repeated_request_returns_only_once),
        TEST_WIKI(an_ended_point_says_why),
        TEST_WIKI(an_unchanged_unit_waits_for_the_end_of_an_abort),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
