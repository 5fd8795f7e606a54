/* SPDX-License-Identifier: Apache-2.0 */
/* The history of units in the registry, and the steps of rollouts. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/legacy.h"
#include "raftstore/registry/registry.h"
#include "raftstore/registry/replicas.h"

#define LAUNCHED FLEET__DESIRED_STATE__DESIRED_LAUNCHED
#define WEB      "web@.service"
#define TEXT(n)  "[Service]\nExecStart=/bin/sleep " #n "\n"

#define UPDATE FLEET__ROLLOUT_STEP__ROLLOUT_STEP_UPDATE
#define DONE   FLEET__ROLLOUT_STEP__ROLLOUT_STEP_DONE
#define PAUSE  FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE
#define RESUME FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME
#define BACK   FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK
#define NOTE   FLEET__ROLLOUT_STEP__ROLLOUT_STEP_NOTE

static void registry_freep(struct registry **registry)
{
    registry_free(*registry);
}

static int apply(struct registry *registry, Fleet__Command *command)
{
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;

    command->format = COMMAND_FORMAT;
    command->wall_ms = 1000 * (registry_version(registry) + 1);
    assert_int_equal(command_encode(command, &bytes, &size), 0);
    return registry_apply(registry, bytes, size)->status;
}

static int change_unit(struct registry *registry, Fleet__UnitChange *item)
{
    Fleet__UnitChange *list[] = {item};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.changes = list;
    body.n_changes = 1;
    body.user = (char *)"alice";
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    return apply(registry, &command);
}

/* With 3 replicas, and rolled out if the unit runs. */
static int store(struct registry *registry, const char *unit, const char *text, bool roll)
{
    Fleet__UnitChange item = FLEET__UNIT_CHANGE__INIT;

    item.name = (char *)unit;
    item.has_text = true;
    item.text = (ProtobufCBinaryData){.len = strlen(text), .data = (uint8_t *)text};
    item.desired = LAUNCHED;
    item.file_replicas = streq(unit, WEB) ? 4 : 0;
    item.roll = roll;
    return change_unit(registry, &item);
}

static void unload(struct registry *registry, const char *unit)
{
    Fleet__UnitChange item = FLEET__UNIT_CHANGE__INIT;

    item.name = (char *)unit;
    item.desired = FLEET__DESIRED_STATE__DESIRED_INACTIVE;
    assert_int_equal(change_unit(registry, &item), 0);
}

static int change_rollout(struct registry *registry, const char *unit, Fleet__RolloutChange *item)
{
    Fleet__RolloutChange *list[] = {item};
    Fleet__ChangeRollouts body = FLEET__CHANGE_ROLLOUTS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    item->unit = (char *)unit;
    item->revision = registry_newest_revision(registry_unit(registry, unit))->number;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_ROLLOUTS;
    command.change_rollouts = &body;
    return apply(registry, &command);
}

static int step_to(struct registry *registry, const char *unit, Fleet__RolloutStep step, const char *instance,
                   unsigned back_to)
{
    Fleet__RolloutChange item = FLEET__ROLLOUT_CHANGE__INIT;
    char *instances[] = {(char *)instance};

    item.step = step;
    item.instances = instances;
    item.n_instances = instance != NULL;
    item.healthy = step == DONE;
    item.reason = (char *)"because";
    item.back_to = back_to;
    return change_rollout(registry, unit, &item);
}

static int step(struct registry *registry, Fleet__RolloutStep what, const char *instance)
{
    return step_to(registry, WEB, what, instance, 0);
}

static void set_level(struct registry *registry, unsigned level)
{
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.level = level;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    assert_int_equal(apply(registry, &command), 0);
}

static struct registry *registry_with_level(unsigned level)
{
    struct registry *registry = registry_new();

    set_level(registry, level);
    return registry;
}

static const char *text_of(const struct registry *registry, const char *unit)
{
    return registry_unit(registry, unit)->content->text;
}

static const struct registry_revision *newest(const struct registry *registry)
{
    return registry_newest_revision(registry_unit(registry, WEB));
}

/* Revision 1 was healthy, and revision 2 is rolled out. */
static struct registry *rolling(void)
{
    struct registry *registry = registry_with_level(FEATURE_LEVEL);

    assert_int_equal(store(registry, WEB, TEXT(1), true), 0);
    assert_int_equal(newest(registry)->state, ROLLOUT_RUNNING); /* New replicas are watched, too. */
    assert_int_equal(step(registry, DONE, NULL), 0);
    assert_int_equal(store(registry, WEB, TEXT(2), true), 0);
    return registry;
}

static void instances_wait_for_their_step(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = rolling();
    const uint64_t generation = registry_unit(registry, "web@2.service")->generation;

    assert_string_equal(text_of(registry, WEB), TEXT(2));
    assert_string_equal(text_of(registry, "web@1.service"), TEXT(1));
    assert_int_equal(step(registry, UPDATE, "web@1.service"), 0);
    assert_string_equal(text_of(registry, "web@1.service"), TEXT(2));
    assert_string_equal(text_of(registry, "web@2.service"), TEXT(1));
    assert_int_equal(registry_unit(registry, "web@2.service")->generation, generation);
    assert_int_equal(step(registry, PAUSE, NULL), 0);
    assert_int_equal(step(registry, UPDATE, "web@2.service"), -EINVAL);
    assert_int_equal(step(registry, RESUME, NULL), 0);
    assert_int_equal(step(registry, RESUME, NULL), -EINVAL);
    assert_int_equal(step(registry, UPDATE, "db.service"), 0); /* No instance: nothing happens to it. */
    assert_null(registry_unit(registry, "db.service"));
    assert_int_equal(step(registry, DONE, NULL), 0);
    assert_null(registry_first_rollout(registry));
}

static void the_last_healthy_content_comes_back(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = rolling();

    assert_int_equal(step(registry, UPDATE, "web@1.service"), 0);
    assert_int_equal(step(registry, BACK, NULL), 0);
    assert_string_equal(text_of(registry, WEB), TEXT(1));
    assert_int_equal(newest(registry)->number, 3);
    assert_true(newest(registry)->back);
    assert_int_equal(registry_revision(registry_unit(registry, WEB), 2)->state, ROLLOUT_FAILED);
    assert_string_equal(registry_revision(registry_unit(registry, WEB), 2)->reason, "because");
    assert_true(registry_is_outdated(newest(registry), registry_unit(registry, "web@1.service")));
    assert_false(registry_is_outdated(newest(registry), registry_unit(registry, "web@2.service")));
    assert_int_equal(step(registry, BACK, NULL), -EINVAL); /* Nothing else was healthy. */
    assert_int_equal(step_to(registry, WEB, BACK, NULL, 2), 0);
    assert_string_equal(text_of(registry, WEB), TEXT(2));
    assert_int_equal(step_to(registry, WEB, BACK, NULL, 9), -EINVAL);
}

static void newer_content_wins(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = rolling();

    assert_int_equal(step(registry, UPDATE, "web@1.service"), 0);
    assert_int_equal(store(registry, WEB, TEXT(3), true), 0);
    assert_int_equal(registry_revision(registry_unit(registry, WEB), 2)->state, ROLLOUT_REPLACED);
    assert_string_equal(text_of(registry, "web@1.service"), TEXT(2));
    assert_string_equal(registry_revision_before(registry_unit(registry, WEB))->content->text, TEXT(1));
    assert_int_equal(store(registry, WEB, TEXT(4), false), 0); /* "start --replace" waits for nothing. */
    assert_string_equal(text_of(registry, "web@1.service"), TEXT(4));
    assert_string_equal(text_of(registry, "web@3.service"), TEXT(4));
    assert_null(registry_first_rollout(registry));
}

static void scale_to(struct registry *registry, unsigned count)
{
    Fleet__UnitChange item = FLEET__UNIT_CHANGE__INIT, *list[] = {&item};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    item.name = (char *)WEB;
    item.scale = true;
    item.replicas = count;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    assert_int_equal(apply(registry, &command), 0);
}

static void new_replicas_during_a_pause(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = rolling();

    scale_to(registry, 4);
    assert_string_equal(text_of(registry, "web@4.service"), TEXT(2));
    assert_int_equal(step(registry, PAUSE, NULL), 0);
    scale_to(registry, 5);
    assert_string_equal(text_of(registry, "web@5.service"), TEXT(1));
}

static void a_single_unit_waits_too(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = registry_with_level(FEATURE_LEVEL);
    const struct registry_unit *unit;

    assert_int_equal(store(registry, "db.service", TEXT(1), false), 0);
    unit = registry_unit(registry, "db.service");
    assert_int_equal(store(registry, "db.service", TEXT(2), true), 0);
    assert_string_equal(unit->content->text, TEXT(1));
    assert_string_equal(registry_wanted_content(unit)->text, TEXT(2));
    assert_int_equal(step_to(registry, "db.service", UPDATE, "db.service", 0), 0);
    assert_string_equal(unit->content->text, TEXT(2));
}

/* Restarts the unit by a rollout. */
static int restart(struct registry *registry, const char *unit)
{
    Fleet__UnitChange item = FLEET__UNIT_CHANGE__INIT, *list[] = {&item};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    item.name = (char *)unit;
    item.restart = item.roll = true;
    item.file_replicas = streq(unit, WEB) ? 4 : 0;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    return apply(registry, &command);
}

static int load(struct registry *registry, const char *unit)
{
    Fleet__UnitChange item = FLEET__UNIT_CHANGE__INIT, *list[] = {&item};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    item.name = (char *)unit;
    item.desired = FLEET__DESIRED_STATE__DESIRED_LOADED;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    return apply(registry, &command);
}

/* A replica has no rollout of its own: what a user changes by its name is changed now. */
static void a_replica_is_changed_at_once(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = rolling();

    assert_int_equal(restart(registry, "web@3.service"), 0);
    assert_int_equal(registry_unit(registry, "web@3.service")->restart, registry_version(registry));
    assert_int_equal(store(registry, "web@3.service", TEXT(3), true), 0);
    assert_string_equal(text_of(registry, "web@3.service"), TEXT(3));
}

static void new_replicas_during_a_restart(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = rolling();

    assert_int_equal(step(registry, UPDATE, "web@1.service"), 0);
    assert_int_equal(step(registry, UPDATE, "web@2.service"), 0);
    assert_int_equal(step(registry, UPDATE, "web@3.service"), 0);
    assert_int_equal(step(registry, DONE, NULL), 0);
    assert_int_equal(restart(registry, WEB), 0);
    assert_int_equal(step(registry, PAUSE, NULL), 0);
    scale_to(registry, 4);
    assert_string_equal(text_of(registry, "web@4.service"), TEXT(2));
}

/* Otherwise the scheduler would update it for ever. */
static void each_update_gives_a_new_generation(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = rolling();
    const struct registry_unit *unit = registry_unit(registry, "web@1.service");

    assert_int_equal(step(registry, UPDATE, "web@1.service"), 0);
    assert_int_equal(load(registry, WEB), 0);
    assert_int_equal(unit->desired, UNIT_STATE_LOADED);
    assert_int_equal(step(registry, UPDATE, "web@1.service"), 0);
    assert_int_equal(unit->generation, registry_version(registry));
}

static char *snapshot_text(struct registry *registry, size_t *ret_size)
{
    struct registry_snapshot *snapshot = registry_snapshot_new(registry);
    struct strbuf bytes = {0};

    for (size_t i = 0; i < snapshot->count; i++)
        strbuf_add_bytes(&bytes, snapshot->pieces[i].base, snapshot->pieces[i].size);
    registry_snapshot_free(registry, snapshot);
    *ret_size = bytes.size;
    return strbuf_take(&bytes);
}

static void restarts_displace_no_revision(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = rolling(), *copy = registry_new();
    const struct registry_unit *unit = registry_unit(registry, WEB);
    Fleet__UnitChange restart = FLEET__UNIT_CHANGE__INIT;
    _cleanup_(freep) char *bytes = NULL;
    size_t size;

    while (unit->revision_count < REVISIONS_MAX) {
        _cleanup_(freep) char *text = xasprintf(TEXT(1) "#%u\n", unit->revision_count);

        assert_int_equal(store(registry, WEB, text, true), 0);
    }
    restart.name = (char *)WEB;
    restart.restart = restart.roll = true;
    for (unsigned i = 0; i < 3 * REVISIONS_MAX; i++)
        assert_int_equal(change_unit(registry, &restart), 0);
    assert_int_equal(unit->revision_count, 2 * REVISIONS_MAX);
    for (unsigned number = 1; number <= REVISIONS_MAX; number++)
        assert_non_null(registry_revision(unit, number));
    bytes = snapshot_text(registry, &size);
    assert_int_equal(registry_restore(copy, bytes, size, NULL), 0);
    assert_int_equal(registry_unit(copy, WEB)->revision_count, 2 * REVISIONS_MAX);
}

/* The history is bounded, but keeps the way back; and a snapshot has all of it. */
static void history_is_bounded(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = rolling(), *copy = registry_new();
    const struct registry_unit *unit = registry_unit(registry, WEB);
    _cleanup_(freep) char *bytes = NULL, *again = NULL;
    size_t size, size_again;

    for (unsigned i = 0; i < 2 * REVISIONS_MAX; i++) {
        _cleanup_(freep) char *text = xasprintf(TEXT(1) "#%u\n", i);

        assert_int_equal(store(registry, WEB, text, true), 0);
    }
    assert_int_equal(unit->revision_count, REVISIONS_MAX);
    assert_int_equal(unit->revisions[0].number, 1);
    assert_string_equal(unit->revisions[0].user, "alice");
    assert_string_equal(registry_revision_before(unit)->content->text, TEXT(1));
    bytes = snapshot_text(registry, &size);
    assert_int_equal(registry_restore(copy, bytes, size, NULL), 0);
    again = snapshot_text(copy, &size_again);
    assert_int_equal(size, size_again);
    assert_memory_equal(bytes, again, size);
    assert_ptr_equal(registry_first_rollout(copy), registry_unit(copy, WEB));
}

static int noting_step(struct registry *registry, Fleet__RolloutStep what, uint64_t stalled_ms,
                       const char *instance)
{
    char *failed[] = {(char *)instance};
    Fleet__RolloutChange item = FLEET__ROLLOUT_CHANGE__INIT;

    item.step = what;
    item.stalled_ms = stalled_ms;
    item.good = 2;
    item.failed = failed;
    item.n_failed = instance != NULL;
    return change_rollout(registry, WEB, &item);
}

/* Also in a snapshot, which a new leader may begin with. */
static void the_leader_leaves_notes(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = rolling(), *copy = registry_new();
    _cleanup_(freep) char *bytes = NULL;
    size_t size;

    assert_int_equal(noting_step(registry, NOTE, 60000, NULL), 0);
    assert_int_equal(newest(registry)->state, ROLLOUT_RUNNING);
    bytes = snapshot_text(registry, &size);
    assert_int_equal(registry_restore(copy, bytes, size, NULL), 0);
    assert_int_equal(newest(copy)->stalled_ms, 60000);
    assert_int_equal(newest(copy)->good, 2);
    assert_int_equal(step(copy, UPDATE, "web@1.service"), 0);
    assert_int_equal(newest(copy)->stalled_ms, 0); /* It got further. */
    free(bytes);

    assert_int_equal(noting_step(registry, PAUSE, 0, "web@1.service"), 0);
    bytes = snapshot_text(registry, &size);
    assert_int_equal(registry_restore(copy, bytes, size, NULL), 0);
    assert_true(strlist_has(&newest(copy)->failed, "web@1.service"));
    assert_int_equal(step(copy, RESUME, NULL), 0);
    assert_int_equal(newest(copy)->failed.count, 0);
}

/* "apply" brings what it was given. Older versions brought the content that was healthy last. */
static void an_unloaded_unit_is_applied_during_a_pause(void **state)
{
    for (unsigned level = FEATURE_LEVEL_ROLLOUTS; level <= FEATURE_LEVEL; level++) {
        _cleanup_(registry_freep) struct registry *registry = registry_with_level(level);
        const bool anew = level >= FEATURE_LEVEL_BEGIN_ANEW;

        assert_int_equal(store(registry, WEB, TEXT(1), true), 0);
        assert_int_equal(step(registry, DONE, NULL), 0);
        assert_int_equal(store(registry, WEB, TEXT(2), true), 0);
        assert_int_equal(step(registry, PAUSE, NULL), 0);
        unload(registry, WEB);
        assert_int_equal(store(registry, WEB, TEXT(2), true), 0);
        assert_string_equal(text_of(registry, "web@3.service"), anew ? TEXT(2) : TEXT(1));
        assert_int_equal(newest(registry)->state, anew ? ROLLOUT_RUNNING : ROLLOUT_PAUSED);
    }
}

/* Versions that know no history must reach the same registry. */
static void an_older_cluster_has_none(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = registry_with_level(FEATURE_LEVEL_REPLICAS);

    assert_int_equal(store(registry, WEB, TEXT(1), false), 0);
    assert_int_equal(store(registry, WEB, TEXT(2), false), 0);
    assert_null(newest(registry));
}

#define PREPARED(n) TEXT(n) "[X-Fleet]\nExecPrepare=/bin/true\n"

static unsigned legacy_of(const struct registry *registry, const char *name)
{
    const struct registry_unit *unit = registry_unit(registry, name);

    return registry_legacy(registry, unit, unit->content);
}

static void only_revisions_from_before_the_sandbox_are_legacy(void **state)
{
    static const struct {
        unsigned stored, next, rules;
    } cases[] = {{10, 10, LEGACY_PREPARE}, {10, 13, LEGACY_PREPARE}, {10, 12, 0}, {11, 13, 0}, {12, 13, 0}};

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(registry_freep) struct registry *registry = registry_with_level(cases[i].stored);

        assert_int_equal(store(registry, WEB, PREPARED(1), false), 0);
        assert_int_equal(store(registry, "plain.service", TEXT(1), false), 0);
        set_level(registry, cases[i].next);
        assert_int_equal(legacy_of(registry, "web@1.service"), cases[i].rules);
        assert_int_equal(legacy_of(registry, "plain.service"), 0);
        assert_null(registry_find_outdated(registry));
    }
}

static void a_new_revision_is_legacy_only_if_no_machine_would_try_it(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = registry_with_level(10);

    assert_int_equal(store(registry, WEB, PREPARED(1), true), 0);
    assert_int_equal(step(registry, DONE, NULL), 0);
    set_level(registry, FEATURE_LEVEL_LEGACY);
    assert_int_equal(store(registry, "copy.service", PREPARED(1), true), 0);
    assert_int_equal(legacy_of(registry, "copy.service"), 0);

    /* The earlier file comes again, while the replicas still run it. */
    assert_int_equal(store(registry, WEB, PREPARED(2), true), 0);
    assert_int_equal(legacy_of(registry, WEB), 0);
    assert_int_equal(legacy_of(registry, "web@1.service"), LEGACY_PREPARE);
    assert_int_equal(store(registry, WEB, PREPARED(1), true), 0);
    assert_int_equal(legacy_of(registry, "web@1.service"), LEGACY_PREPARE);

    assert_int_equal(store(registry, WEB, PREPARED(3), false), 0);
    assert_int_equal(step_to(registry, WEB, BACK, NULL, 1), 0);
    assert_int_equal(legacy_of(registry, WEB), LEGACY_PREPARE);

    assert_int_equal(store(registry, WEB, PREPARED(4), false), 0);
    assert_int_equal(store(registry, WEB, PREPARED(1), false), 0);
    assert_int_equal(legacy_of(registry, WEB), 0);
}

static bool refuses_host_file(const struct registry *registry, const char *name)
{
    const struct registry_unit *unit = registry_unit(registry, name);

    return registry_refuses_host_file(registry, unit, unit->content);
}

static void only_new_revisions_refuse_a_file_of_the_host(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = registry_with_level(FEATURE_LEVEL_HOST_FILES - 1);

    assert_int_equal(store(registry, WEB, TEXT(1), true), 0);
    assert_int_equal(step(registry, DONE, NULL), 0);
    assert_false(refuses_host_file(registry, "web@1.service"));
    set_level(registry, FEATURE_LEVEL_HOST_FILES);
    assert_false(refuses_host_file(registry, "web@1.service"));
    assert_int_equal(legacy_of(registry, "web@1.service"), 0);
    assert_int_equal(store(registry, "copy.service", TEXT(1), true), 0);
    assert_true(refuses_host_file(registry, "copy.service"));

    assert_int_equal(store(registry, WEB, TEXT(2), true), 0);
    assert_true(refuses_host_file(registry, WEB));
    assert_false(refuses_host_file(registry, "web@1.service"));
    assert_int_equal(step_to(registry, WEB, BACK, NULL, 1), 0);
    assert_false(refuses_host_file(registry, WEB));
    assert_null(registry_find_outdated(registry));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_revisions_from_before_the_sandbox_are_legacy),
        cmocka_unit_test(a_new_revision_is_legacy_only_if_no_machine_would_try_it),
        cmocka_unit_test(only_new_revisions_refuse_a_file_of_the_host),
        cmocka_unit_test(instances_wait_for_their_step),
        cmocka_unit_test(the_last_healthy_content_comes_back),
        cmocka_unit_test(newer_content_wins),
        cmocka_unit_test(new_replicas_during_a_pause),
        cmocka_unit_test(a_single_unit_waits_too),
        cmocka_unit_test(a_replica_is_changed_at_once),
        cmocka_unit_test(new_replicas_during_a_restart),
        cmocka_unit_test(each_update_gives_a_new_generation),
        cmocka_unit_test(history_is_bounded),
        cmocka_unit_test(restarts_displace_no_revision),
        cmocka_unit_test(the_leader_leaves_notes),
        cmocka_unit_test(an_unloaded_unit_is_applied_during_a_pause),
        cmocka_unit_test(an_older_cluster_has_none),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
