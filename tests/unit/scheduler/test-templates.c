/* SPDX-License-Identifier: Apache-2.0 */
/* Which machines get which templates. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/cleanup.h"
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

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_template_comes_with_the_unit),
        cmocka_unit_test(test_a_template_that_changes_is_sent_again),
        cmocka_unit_test(test_templates_of_templates),
        cmocka_unit_test(test_an_instance_of_the_clusters_brings_no_template),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
