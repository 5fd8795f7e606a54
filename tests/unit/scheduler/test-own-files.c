/* SPDX-License-Identifier: Apache-2.0 */
/* Which machines get which manifests. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "fleetd/scheduler/machine_budget.h"
#include "fleetd/scheduler/own_files.h"
#include "tests/unit/support/rollout-world.h"

#define UNIT "x.service"

/* A manifest with one small file, which is filled with its letter. */
static char hashes['z' + 1][FILE_HASH_SIZE];

/* Stores the manifest, and returns a unit file that names it. Valid until the next call. */
static const char *with_files(struct world *w, char letter, const char *text)
{
    static char content[100 * 1024], unit[512];
    _cleanup_(manifest_done) struct manifest manifest = {0};
    struct manifest_entry entry = {.path = "conf", .kind = MANIFEST_FILE, .size = sizeof content};
    Fleet__StoreFiles body = FLEET__STORE_FILES__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    ProtobufCBinaryData files[2] = {{.len = sizeof content, .data = memset(content, letter, sizeof content)}};

    file_hash(content, sizeof content, entry.hash);
    manifest_add(&manifest, &entry);
    assert_int_equal(manifest_finish(&manifest, NULL), 0);
    files[1].data = (uint8_t *)manifest_encode(&manifest, &files[1].len);
    file_hash(files[1].data, files[1].len, hashes[(int)letter]);
    body.files = files;
    body.n_files = 2;
    command.body_case = FLEET__COMMAND__BODY_STORE_FILES;
    command.store_files = &body;
    applies(w, &command);
    free(files[1].data);
    snprintf(unit, sizeof unit, "%s\n[X-Fleet-Files]\nManifest=%s\n", text, hashes[(int)letter]);
    return unit;
}

static bool receives(struct world *w, const char *machine, char letter)
{
    const struct registry_file *file = registry_file(w->registry, hashes[(int)letter]);

    assert_true(file != NULL && file->units > 0);
    return scheduler_grant_files(w->scheduler, machine_of(w, machine)->id, file, w->now_ms) == FILES_GRANTED;
}

static void begin(struct world *w)
{
    three_machines(w);
    raise_level(w);
    user_applies(w, UNIT, with_files(w, 'p', ON_A));
    reports(w, "a", UNIT, "active");
    advance(w, 60000);
}

static void test_a_foreign_manifest_is_refused(void **state)
{
    struct world w;

    begin(&w);
    assert_true(receives(&w, "a", 'p'));
    assert_false(receives(&w, "b", 'p'));
    user_submits(&w, "all.service", with_files(&w, 'g', GLOBAL), LAUNCHED);
    leads(&w);
    opens_session(&w, "a");
    opens_session(&w, "b");
    assert_true(receives(&w, "a", 'p') && receives(&w, "a", 'g') && receives(&w, "b", 'g'));
    assert_false(receives(&w, "b", 'p'));
    is_removed(&w, "a");
    assert_false(receives(&w, "a", 'p') || receives(&w, "a", 'g'));
    world_done(&w);
}

static void test_the_revision_to_prepare_is_granted_and_an_old_one_is_not(void **state)
{
    struct world w;

    begin(&w);
    user_applies(&w, UNIT, with_files(&w, 'q', ON_A));
    assert_non_null(scheduler_prepared_hash(w.scheduler, machine_of(&w, "a")->id, UNIT));
    assert_true(receives(&w, "a", 'p') && receives(&w, "a", 'q'));
    assert_false(receives(&w, "b", 'q'));
    prepares(&w, "a", UNIT, FLEET__PREPARATION_STATE__PREPARATION_DONE, "");
    advance(&w, 1000);
    assert_true(receives(&w, "a", 'q'));
    assert_false(receives(&w, "a", 'p'));
    world_done(&w);
}

static void test_the_files_of_a_template_come_with_the_unit(void **state)
{
    struct world w;

    begin(&w);
    user_submits(&w, "alert@.service", with_files(&w, 't', PLAIN), INACTIVE);
    assert_false(receives(&w, "b", 't'));
    user_submits(&w, "job.service", ON_B "[Unit]\nOnFailure=alert@%n.service\n", LAUNCHED);
    assert_true(receives(&w, "b", 't'));
    assert_false(receives(&w, "a", 't'));
    world_done(&w);
}

static void test_no_member_is_refused_below_the_level(void **state)
{
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    struct world w;

    three_machines(&w);
    body.level = FEATURE_LEVEL_OWN_FILES - 1;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    applies(&w, &command);
    user_submits(&w, UNIT, with_files(&w, 'p', ON_A), LAUNCHED);
    assert_true(receives(&w, "b", 'p'));
    is_removed(&w, "a");
    assert_false(receives(&w, "a", 'p'));
    world_done(&w);
}

static void test_only_bytes_beyond_a_full_registry_cost_budget(void **state)
{
    struct world w;

    begin(&w);
    for (unsigned i = 0; i < 2000; i++)
        assert_true(receives(&w, "a", 'p'));
    assert_true(machine_budget_ready_ms(w.scheduler, machine_of(&w, "a")->id) <= w.now_ms);
    for (unsigned i = 0; i < 1000; i++)
        assert_true(receives(&w, "a", 'p'));
    assert_true(machine_budget_ready_ms(w.scheduler, machine_of(&w, "a")->id) > w.now_ms);
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_foreign_manifest_is_refused),
        cmocka_unit_test(test_the_revision_to_prepare_is_granted_and_an_old_one_is_not),
        cmocka_unit_test(test_the_files_of_a_template_come_with_the_unit),
        cmocka_unit_test(test_no_member_is_refused_below_the_level),
        cmocka_unit_test(test_only_bytes_beyond_a_full_registry_cost_budget),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
