/* SPDX-License-Identifier: Apache-2.0 */
/* A Compose service changes between one container and replicas, or gets and loses its schedule. */
#include <config.h>

#include "base/alloc.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/releases/advice.h"
#include "raftstore/registry/releases/undo.h"
#include "raftstore/registry/releases/verdict.h"
#include "tests/unit/support/api-world.h"

#define ONE    "web.service"
#define MANY   "web@.service"
#define WORKER "worker.service"

/* The lines go into [Container] and [X-Fleet]. */
#define FILE_OF(stem, container, fleet)                                                         \
    "[Container]\nImage=localhost/i\n" container "[X-Fleet-Quadlet]\nFile=" stem ".container\n" \
    "[X-Fleet]\nX-ComposeChecksum=1\n" fleet
#define SINGLE(container, fleet)      FILE_OF("web", container, fleet)
#define REPLICAS(n, container, fleet) FILE_OF("web@", container, "Replicas=" #n "\n" fleet)
#define VOLUME                        "Volume=rows:/rows\n"
#define PORT                          "PublishPort=80:80\n"
#define FOLLOWER                      FILE_OF("worker", "", "MachineOf=" ONE "\n")
#define JOB                           SINGLE("[Service]\nType=oneshot\n", "RunOnce=yes\n")
#define SCHEDULED                     JOB "X-ComposeScheduled=yes\n"

static json_t *applied(const char *name, const char *text)
{
    return json_pack("{s:s, s:b, s:s, s:i, s:o}", "name", name, "apply", 1, "desiredState",
                     streq(text, SCHEDULED) ? "loaded" : "launched", "folder", 0, "options",
                     options_of(text));
}

/* A request without an origin is like that of another computer.
 * Takes over the unit, and the further one, which may be NULL. 'old' is destroyed, unless it is NULL. */
static void apply(struct world *world, json_t *unit, json_t *further, const char *old)
{
    json_t *units = json_pack("[o, o*]", unit, further);

    if (old != NULL)
        json_array_append_new(units, json_pack("{s:s, s:b, s:b}", "name", old, "destroy", 1, "handOver", 1));
    ask_json(world, "POST", V1 "/units", json_pack("{s:o, s:[s]}", "units", units, "folders", "/shop"));
    if (world->status != 200)
        fail_msg("%s", world->body);
}

static const struct registry_unit *stored(const struct world *world, const char *name)
{
    return registry_unit(world->registry, name);
}

/* Updates the unit, and ends its rollout. The registry must then pass through a snapshot. */
static void end_rollout(struct world *world, const char *name, bool is_healthy)
{
    Fleet__RolloutChange change = FLEET__ROLLOUT_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeRollouts body = FLEET__CHANGE_ROLLOUTS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    _cleanup_(strbuf_done) struct strbuf bytes = {0};
    struct registry_snapshot *snapshot;

    change.unit = (char *)name;
    change.revision = registry_newest_revision(stored(world, name))->number;
    change.step = FLEET__ROLLOUT_STEP__ROLLOUT_STEP_DONE;
    change.healthy = is_healthy;
    change.instances = &change.unit;
    change.n_instances = !streq(name, MANY);
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_ROLLOUTS;
    command.change_rollouts = &body;
    world_apply(world, &command);

    assert_null(registry_find_outdated(world->registry));
    snapshot = registry_snapshot_for_backup(world->registry);
    for (size_t i = 0; i < snapshot->count; i++)
        strbuf_add_bytes(&bytes, snapshot->pieces[i].base, snapshot->pieces[i].size);
    registry_snapshot_free(world->registry, snapshot);
    assert_int_equal(registry_restore(world->registry, bytes.text, bytes.size, NULL), 0);
}

static void run(struct world *world, const char *name, const char *text)
{
    apply(world, applied(name, text), NULL, NULL);
    if (registry_rollout(stored(world, name)) != NULL)
        end_rollout(world, name, true);
}

/* What "rollback shop/" would do with the unit. */
static enum undo_fate fate_of(const struct world *world, const char *name)
{
    _cleanup_(undo_done) struct undo undo = {0};
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(stored(world, name)->set, id);
    assert_int_equal(undo_choose(world->registry, registry_releases(world->registry, id), 0, &undo, NULL), 0);
    for (size_t i = 0; i < undo.count; i++)
        if (streq(undo.units[i].name, name))
            return undo.units[i].fate;
    return UNDO_UNCHANGED;
}

static void roll_back(struct world *world, const char *name, bool force)
{
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(stored(world, name)->set, id);
    ask_json(world, "POST", V1 "/rollbacks", json_pack("{s:s, s:b}", "application", id, "force", force));
}

/* ---- replicas ---- */

/* clang-format off */
static const struct {
    const char *single, *replicas;
    const char *obstacle; /* NULL: the old unit runs on. */
} pairs[] = {
    {SINGLE("", ""), REPLICAS(2, "", ""), NULL},
    {SINGLE(VOLUME, ""), REPLICAS(2, VOLUME, "SharedState=yes\n"), NULL},
    {SINGLE(VOLUME, "Sticky=no\n"), REPLICAS(2, VOLUME, "Sticky=no\n"), NULL},
    {SINGLE(VOLUME, ""), REPLICAS(2, VOLUME, "MachineID=" ID_A "\n"), NULL},
    {SINGLE(VOLUME, ""), REPLICAS(2, VOLUME, ""), "both would write the same volume"},
    {SINGLE(PORT, ""), REPLICAS(2, PORT, ""), "ports of its host"},
    {SINGLE("Network=host\n", ""), REPLICAS(2, "Network=host\n", ""), "ports of its host"},
    {SINGLE(PORT, ""), REPLICAS(2, "", ""), NULL},
    {SINGLE("", ""), REPLICAS(1, "", ""), "only one container"},
    {SINGLE("", "UpdateOrder=start-first\n"), REPLICAS(1, "", "UpdateOrder=start-first\n"), NULL},
    {SINGLE(VOLUME PORT, ""), REPLICAS(0, VOLUME PORT, ""), NULL},
};
/* clang-format on */

static void change_form(size_t row, bool is_back)
{
    const char *old = is_back ? MANY : ONE, *new = is_back ? ONE : MANY, *obstacle = pairs[row].obstacle;
    const struct registry_unit *successor;
    const struct registry_release *release;
    void *state;
    struct world *world;

    world_setup_newest(&state);
    world = state;
    add_machine(world, ID_A, "alpha", "10.0.0.1", 1);
    run(world, old, is_back ? pairs[row].replicas : pairs[row].single);
    apply(world, applied(new, is_back ? pairs[row].single : pairs[row].replicas), NULL, old);
    if ((stored(world, old) != NULL) != (obstacle == NULL))
        fail_msg("row %zu, from %s: %s", row, old, world->body);
    assert_has(world, obstacle ?: "\"handsOver\":true");
    if (obstacle != NULL)
        assert_null(registry_last_healthy(stored(world, new)));
    end_rollout(world, new, true);
    successor = stored(world, new);
    assert_null(stored(world, old));
    assert_int_equal(successor->revision_count, 2);
    assert_int_equal(successor->revisions[0].number, 1);
    assert_int_equal(successor->revisions[1].number, 2);
    assert_int_equal(fate_of(world, new), UNDO_MISFIT);
    release = registry_release_of(world->registry, successor, &successor->revisions[0]);
    assert_non_null(release);
    assert_int_equal(release_judge(world->registry, release).verdict, VERDICT_DONE);
    ask_json(world, "POST", V1 "/rollouts",
             json_pack("{s:s, s:[s], s:i}", "action", "rollback", "units", new, "toRevision", 1));
    assert_has(world, "between one container and replicas");
    world_teardown(&state);
}

static void test_the_old_unit_runs_until_the_new_one_is_healthy(void **state)
{
    for (size_t row = 0; row < ARRAY_SIZE(pairs); row++) {
        change_form(row, false);
        change_form(row, true);
    }
}

static void test_a_failed_successor_replaces_nothing(void **state)
{
    struct world *world = *state;

    run(world, ONE, SINGLE("", ""));
    apply(world, applied(MANY, REPLICAS(2, "", "")), NULL, ONE);
    end_rollout(world, MANY, false);
    assert_non_null(stored(world, ONE));

    /* A healthy rollout of the predecessor does not turn the order around. */
    run(world, ONE, SINGLE("User=1\n", ""));
    run(world, ONE, SINGLE("User=2\n", ""));
    assert_non_null(stored(world, MANY));

    apply(world, applied(MANY, REPLICAS(2, "User=3\n", "")), NULL, ONE);
    assert_non_null(stored(world, ONE));
    end_rollout(world, MANY, true);
    assert_null(stored(world, ONE));
    assert_int_equal(stored(world, MANY)->revision_count, 3);
}

static void test_the_earlier_file_removes_the_successor(void **state)
{
    struct world *world = *state;

    run(world, ONE, SINGLE("", ""));
    apply(world, applied(MANY, REPLICAS(2, "", "")), NULL, ONE);
    apply(world, applied(ONE, SINGLE("", "")), NULL, MANY);
    assert_null(stored(world, MANY));
    assert_null(stored(world, "web@1.service"));
    assert_int_equal(stored(world, ONE)->revision_count, 1);
}

static void test_the_old_unit_stays_while_another_one_follows_it(void **state)
{
    struct world *world = *state;

    apply(world, applied(ONE, SINGLE("", "")), applied(WORKER, FOLLOWER), NULL);
    end_rollout(world, ONE, true);
    end_rollout(world, WORKER, true);
    apply(world, applied(MANY, REPLICAS(2, "", "MachineOf=" WORKER "\n")),
          applied(WORKER, FILE_OF("worker", "", "")), ONE);
    end_rollout(world, MANY, true);
    assert_non_null(stored(world, ONE));
    end_rollout(world, WORKER, true);
    assert_null(stored(world, ONE));
    assert_int_equal(fate_of(world, WORKER), UNDO_MISFIT);
}

static void test_other_units_of_one_name_are_strangers(void **state)
{
    struct world *world = *state;

    run(world, ONE, "[Service]\nExecStart=/bin/true\n");
    run(world, MANY, "[Service]\nExecStart=/bin/true\n[X-Fleet]\nReplicas=2\n");
    assert_non_null(stored(world, ONE));
    assert_int_equal(registry_newest_revision(stored(world, MANY))->number, 1);
    apply(world, applied(MANY, REPLICAS(2, "", "")), NULL, ONE);
    assert_null(stored(world, ONE));
}

/* ---- schedules ---- */

static void test_a_service_gets_and_loses_its_schedule(void **state)
{
    struct world *world = *state;

    run(world, ONE, SINGLE("", ""));
    run(world, ONE, SCHEDULED);
    assert_int_equal(stored(world, ONE)->desired, UNIT_STATE_LOADED);
    assert_int_equal(fate_of(world, ONE), UNDO_MISFIT);
    run(world, ONE, SINGLE("", ""));
    assert_int_equal(stored(world, ONE)->desired, UNIT_STATE_LAUNCHED);
    assert_int_equal(fate_of(world, ONE), UNDO_MISFIT);
}

static void test_a_rollback_that_cannot_take_a_service_back_is_refused(void **state)
{
    _cleanup_(freep) char *advice = NULL;
    struct world *world = *state;

    run(world, ONE, SINGLE("", ""));
    run(world, WORKER, FILE_OF("worker", "", ""));
    apply(world, applied(ONE, SCHEDULED), applied(WORKER, FILE_OF("worker", "User=1\n", "")), NULL);
    end_rollout(world, WORKER, true);
    advice = release_rollback_argument(world->registry, stored(world, WORKER));
    assert_string_equal(advice, WORKER);
    roll_back(world, ONE, false);
    assert_int_equal(world->status, 409);
    assert_has(world, "--force to roll back only the other units");
    assert_int_equal(stored(world, WORKER)->revision_count, 2);
    roll_back(world, ONE, true);
    assert_has(world, "\"cause\":\"form\"");
    assert_int_equal(stored(world, WORKER)->revision_count, 3);

    run(world, ONE, SINGLE("", ""));
    roll_back(world, ONE, true);
    assert_int_equal(world->status, 409);
    assert_has(world, "apply the earlier Compose file instead\"");
}

static void test_a_finished_job_gets_a_schedule(void **state)
{
    struct world *world = *state;

    add_machine(world, ID_A, "alpha", "10.0.0.1", 1);
    run(world, ONE, JOB);
    place(world, ONE, ID_A);
    record_run(world, ONE, "0123456789abcdef", FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED, 0);
    run(world, ONE, SCHEDULED);
    assert_int_equal(stored(world, ONE)->desired, UNIT_STATE_LOADED);
}

static void test_the_new_form_keeps_the_digest(void **state)
{
#define TAGGED "Image=example.org/web:latest\n"
#define DIGEST "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
    struct world *world = *state;

    run(world, ONE, SINGLE(TAGGED "[X-Fleet-Quadlet]\nDigest=" DIGEST "\n", ""));
    apply(world, applied(MANY, REPLICAS(2, TAGGED, "")), NULL, ONE);
    ask(world, "GET", V1 "/units/" MANY, NULL);
    assert_has(world, "\"imageDigest\":\"" DIGEST);
}

#define NEWEST(name) cmocka_unit_test_setup_teardown(name, world_setup_newest, world_teardown)

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_old_unit_runs_until_the_new_one_is_healthy),
        NEWEST(test_a_failed_successor_replaces_nothing),
        NEWEST(test_the_earlier_file_removes_the_successor),
        NEWEST(test_the_old_unit_stays_while_another_one_follows_it),
        NEWEST(test_the_new_form_keeps_the_digest),
        NEWEST(test_other_units_of_one_name_are_strangers),
        NEWEST(test_a_service_gets_and_loses_its_schedule),
        NEWEST(test_a_rollback_that_cannot_take_a_service_back_is_refused),
        NEWEST(test_a_finished_job_gets_a_schedule),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
