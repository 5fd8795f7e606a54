/* SPDX-License-Identifier: Apache-2.0 */
/* Which machines get which templates. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "raftstore/registry/feature_level.h"
#include "tests/unit/support/scheduler-world.h"

#define WITH_ALERT ON_A "[Unit]\nOnFailure=alert@%n.service\n"

/* The templates that the machine was sent since the last call, as in "a b ". Valid until the next call. */
static const char *templates_of(struct world *w, const char *name)
{
    static char text[256];
    const struct strlist *sent = &machine_of(w, name)->templates;
    size_t size = 0;

    text[0] = '\0';
    for (size_t i = 0; i < sent->count; i++)
        size += (size_t)snprintf(text + size, sizeof text - size, "%s ", sent->items[i]);
    world_forget(w);
    return text;
}

static void test_a_template_comes_with_the_unit(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "alert@.service", PLAIN, INACTIVE);
    assert_string_equal(templates_of(&w, "a"), "");
    user_submits(&w, "job.service", WITH_ALERT, LAUNCHED);
    assert_string_equal(templates_of(&w, "a"), "alert@.service ");
    user_submits(&w, "plain.service", ON_A, LAUNCHED);
    assert_string_equal(templates_of(&w, "a"), "");
    opens_session(&w, "a"); /* Every new session brings the template again. */
    assert_string_equal(templates_of(&w, "a"), "alert@.service ");
    opens_session(&w, "b");
    assert_string_equal(templates_of(&w, "b"), "");
    world_done(&w);
}

static void test_a_template_that_changes_is_sent_again(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "job.service", WITH_ALERT, LAUNCHED);
    user_submits(&w, "far.service", ON_B, LAUNCHED);
    assert_string_equal(templates_of(&w, "a"), "");
    user_submits(&w, "alert@.service", PLAIN, INACTIVE);
    assert_int_equal(w.shares, 1);
    assert_string_equal(templates_of(&w, "a"), "alert@.service ");
    user_submits(&w, "alert@.service", OTHER, INACTIVE);
    assert_int_equal(w.shares, 1);
    assert_string_equal(templates_of(&w, "a"), "alert@.service ");
    user_submits(&w, "other@.service", OTHER, INACTIVE);
    assert_int_equal(w.shares, 0);
    user_destroys(&w, "alert@.service"); /* Units that need the template keep it. */
    assert_int_equal(w.shares, 0);
    world_done(&w);
}

static void test_templates_of_templates(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "echo@.service", PLAIN "[Unit]\nOnFailure=alert@%n.service\n", INACTIVE);
    user_submits(&w, "alert@.service", PLAIN "[Unit]\nWants=echo@1.service\n", INACTIVE);
    user_submits(&w, "echo.socket", "[Socket]\nListenStream=7\nAccept=yes\n[X-Fleet]\nMachineID=aaaaaaaa\n",
                 LAUNCHED);
    assert_string_equal(templates_of(&w, "a"), "echo@.service alert@.service ");
    user_submits(&w, "alert@.service", PLAIN, INACTIVE);
    assert_string_equal(templates_of(&w, "a"), "echo@.service alert@.service ");
    world_done(&w);
}

/* systemd must not start a second copy of a unit of the cluster. */
static void test_an_instance_of_the_clusters_brings_no_template(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "db@.service", PLAIN, INACTIVE);
    user_submits(&w, "db@1.service", ON_B, LAUNCHED);
    user_submits(&w, "app.service", ON_A "[Unit]\nRequires=db@1.service\n", LAUNCHED);
    assert_string_equal(templates_of(&w, "a"), "");
    user_submits(&w, "db@.service", OTHER, INACTIVE);
    assert_int_equal(w.shares, 0);
    world_done(&w);
}

#define TIMER "[Timer]\nOnCalendar=daily\n"

static void upgrades(struct world *w)
{
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.level = FEATURE_LEVEL;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    applies(w, &command);
}

static void assert_same_after_snapshot(struct world *w, const char *name)
{
    const struct registry_unit *unit = registry_unit(w->registry, name), *restored;
    struct registry *copy = registry_from_snapshot(w);

    restored = registry_unit(copy, name);
    assert_int_equal(restored->shares_ports, unit->shares_ports);
    assert_int_equal(restored->timer != NULL, unit->timer != NULL);
    assert_int_equal(restored->requirements->machine_of.count, unit->requirements->machine_of.count);
    registry_free(copy);
}

static void test_a_timer_has_its_instance(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "bk@.service", ON_C, INACTIVE);
    user_submits(&w, "bk@old.timer", TIMER, LAUNCHED);
    assert_null(registry_unit(w.registry, "bk@old.service"));
    upgrades(&w); /* It moves no timer. */
    assert_string_equal(placed_on(&w, "bk@old.timer"), "a");
    assert_string_equal(placed_on(&w, "bk@old.service"), "a");
    assert_same_after_snapshot(&w, "bk@old.service");
    user_submits(&w, "bk@new.timer", TIMER, LAUNCHED);
    assert_string_equal(placed_on(&w, "bk@new.timer"), "c");
    user_submits(&w, "x.timer", TIMER "Unit=bk@x.service\n[X-Fleet]\nMachineID=bbbbbbbb\n", LAUNCHED);
    assert_string_equal(placed_on(&w, "bk@x.service"), "b");

    user_submits(&w, "bk@x.service", ON_B, LOADED); /* It is the user's from now on. */
    user_submits(&w, "bk@.service", OTHER, INACTIVE);
    assert_string_equal(registry_unit(w.registry, "bk@new.service")->content->text, OTHER);
    user_destroys(&w, "x.timer");
    assert_string_equal(registry_unit(w.registry, "bk@x.service")->content->text, ON_B);
    user_destroys(&w, "bk@new.timer");
    assert_null(registry_unit(w.registry, "bk@new.service"));
    user_destroys(&w, "bk@old.service");
    assert_null(registry_unit(w.registry, "bk@old.service"));
    world_done(&w);
}

static void test_instances_keep_a_shared_port_after_an_upgrade(void **state)
{
    static const char *const names[] = {"w@1.service", "w@2.service", "w@3.service", "w@4.service"};
    static const char old[] = PLAIN "[X-Fleet]\nAnnounce=9000\n", new[] = ON_B "Announce=9001\n";
    struct world w;

    three_machines(&w);
    user_submits(&w, "w@.service", old, INACTIVE);
    user_submits(&w, "n@.service", new, INACTIVE);
    user_submits(&w, "n@1.service", new, LAUNCHED);
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        user_submits(&w, names[i], old, LAUNCHED);
    upgrades(&w);
    assert_same_after_snapshot(&w, "w@.service");
    is_removed(&w, "a");
    for (size_t i = 0; i < ARRAY_SIZE(names); i++)
        assert_in_range(placed_on(&w, names[i])[0], 'b', 'c');
    user_submits(&w, "n@2.service", new, LAUNCHED);
    assert_string_equal(placed_on(&w, "n@2.service"), "");
    world_done(&w);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_template_comes_with_the_unit),
        cmocka_unit_test(test_a_template_that_changes_is_sent_again),
        cmocka_unit_test(test_a_timer_has_its_instance),
        cmocka_unit_test(test_instances_keep_a_shared_port_after_an_upgrade),
        cmocka_unit_test(test_templates_of_templates),
        cmocka_unit_test(test_an_instance_of_the_clusters_brings_no_template),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
