/* SPDX-License-Identifier: Apache-2.0 */
/* What an automatic rollback does with the rest of its release. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "tests/unit/support/rollout-world.h"

#define FAILING "app.service"
#define WORKER  "worker.service"

#define CONTAINER(file, image, lines)                                                                 \
    "[Container]\nImage=localhost/" image "\n" lines "\n[X-Fleet-Quadlet]\nFile=" file ".container\n" \
    "[X-Fleet]\nUpdateWatchSec=1\n"
#define COMPOSE            "X-ComposeChecksum=1\n"
#define APP(image)         CONTAINER("app", image, "") "UpdateOnFailure=rollback\n"
#define WORK(image, lines) CONTAINER("worker", image, lines)

static void release(struct world *w, const char *app, const char *worker)
{
    Fleet__UnitChange changes[] = {FLEET__UNIT_CHANGE__INIT, FLEET__UNIT_CHANGE__INIT},
                      *list[] = {&changes[0], &changes[1]};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    for (size_t i = 0; i < ARRAY_SIZE(changes); i++) {
        const char *text = i == 0 ? app : worker;

        changes[i].name = (char *)(i == 0 ? FAILING : WORKER);
        changes[i].has_text = changes[i].roll = true;
        changes[i].text = (ProtobufCBinaryData){.len = strlen(text), .data = (uint8_t *)text};
        changes[i].desired = FLEET__DESIRED_STATE__DESIRED_LAUNCHED;
        changes[i].set = 1;
    }
    body.changes = list;
    body.n_changes = ARRAY_SIZE(changes);
    body.user = (char *)"ann";
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    applies(w, &command);
}

static void both_start(struct world *w)
{
    prepares(w, placed_on(w, FAILING), FAILING, FLEET__PREPARATION_STATE__PREPARATION_DONE, "");
    prepares(w, placed_on(w, WORKER), WORKER, FLEET__PREPARATION_STATE__PREPARATION_DONE, "");
    advance(w, 300);
    all_report(w, "active");
}

static void begin(struct world *w, const char *app, const char *worker)
{
    three_machines(w);
    raise_level(w);
    gets_metadata(w, "a", "podman", "5.4.2");
    gets_metadata(w, "b", "podman", "5.4.2");
    gets_metadata(w, "a", "role", "web");
    release(w, app, worker);
    all_report(w, "active");
    advance(w, 2000);
}

/* Returns the revision that has failed. */
static const struct registry_revision *app_fails(struct world *w)
{
    const struct registry_revision *back;

    fails(w, placed_on(w, FAILING), FAILING, "done");
    advance(w, 6000);
    back = registry_newest_revision(registry_unit(w->registry, FAILING));
    assert_true(revision_is_automatic_rollback(back));
    return back - 1;
}

static const char *worker_file(const struct world *w)
{
    return registry_wanted_content(registry_unit(w->registry, WORKER))->text;
}

static void only_compose_services_with_the_same_image_return(void **state)
{
    static const struct {
        const char *earlier, *released;
        bool returns;
    } cases[] = {
        {WORK("shop:1", "") COMPOSE, WORK("shop:2", "") COMPOSE, true},
        {WORK("shop:1", "Volume=a:/a") COMPOSE "Sticky=no\n",
         WORK("shop:2", "Volume=a:/a") COMPOSE "Sticky=no\n", true},
        {WORK("mail:1", "") COMPOSE, WORK("mail:2", "") COMPOSE, false},
        {WORK("shop:1", "Volume=a:/a") COMPOSE, WORK("shop:2", "Volume=a:/a") COMPOSE, false},
        {WORK("shop:1", "") COMPOSE, WORK("shop:2", "") COMPOSE "UpdateOnFailure=pause\n", false},
        {WORK("shop:1", ""), WORK("shop:2", ""), false},
        /* The checks refuse its earlier file. That does not hold up the unit that has failed. */
        {WORK("shop:1", "") COMPOSE "MachineMetadata=role=web\n", WORK("shop:2", "") COMPOSE, false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        const struct registry_revision *failed;
        struct world w;

        begin(&w, APP("shop:1") COMPOSE, cases[i].earlier);
        release(&w, APP("shop:2") COMPOSE, cases[i].released);
        both_start(&w);
        gets_metadata(&w, "a", "role", "db");
        failed = app_fails(&w);
        assert_string_equal(worker_file(&w), cases[i].returns ? cases[i].earlier : cases[i].released);
        assert_non_null(strstr(failed->reason, cases[i].returns
                                                   ? "also rolling back, for the same image: " WORKER
                                                   : "the rest of release 2 stays: " WORKER));
        world_done(&w);
    }
}

static void a_service_returns_as_far_as_the_failed_one(void **state)
{
    struct world w;

    begin(&w, APP("shop:1") COMPOSE, WORK("shop:1", "") COMPOSE);
    release(&w, APP("shop:2") COMPOSE, WORK("shop:2", "") COMPOSE);
    release(&w, APP("shop:3") COMPOSE, WORK("shop:3", "") COMPOSE);
    both_start(&w);
    app_fails(&w);
    assert_string_equal(worker_file(&w), WORK("shop:1", "") COMPOSE);
    world_done(&w);
}

static void a_service_keeps_an_edit_from_before_the_release(void **state)
{
    struct world w;

    begin(&w, APP("shop:1") COMPOSE, WORK("shop:1", "") COMPOSE);
    release(&w, APP("shop:2") COMPOSE, WORK("shop:2", "") COMPOSE);
    release(&w, APP("shop:2") COMPOSE, WORK("shop:2", "ReadOnly=yes") COMPOSE);
    release(&w, APP("shop:3") COMPOSE, WORK("shop:3", "ReadOnly=yes") COMPOSE);
    both_start(&w);
    app_fails(&w);
    assert_string_equal(worker_file(&w), WORK("shop:2", "ReadOnly=yes") COMPOSE);
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_compose_services_with_the_same_image_return),
        cmocka_unit_test(a_service_returns_as_far_as_the_failed_one),
        cmocka_unit_test(a_service_keeps_an_edit_from_before_the_release),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
