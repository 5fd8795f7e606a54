/* SPDX-License-Identifier: Apache-2.0 */
/* The walk over tied units, for each purpose. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/ties.h"
#include "tests/unit/support/scheduler-world.h"

static const struct {
    bool has_timer, has_global, has_sharer;
    size_t of_chain; /* Of 65 units. */
} expected[TIES_PURPOSE_COUNT] = {
    [TIES_LEASE] = {true, false, false, 65},
    [TIES_SHARERS] = {true, true, true, 65},
    [TIES_MOVE] = {true, true, true, 65},
    [TIES_PREPARATION] = {true, false, false, 64},
    [TIES_ROLLOUT] = {false, false, false, 64},
    [TIES_REFUSAL] = {false, false, false, 65},
    [TIES_FIRST_PLACEMENT] = {false, true, false, 65},
};

static bool is_before_link_9(const void *data, const struct tie *tie)
{
    return !streq(tie->to, "link9.service");
}

static void test_each_purpose_has_its_ties_and_its_limit(void **state)
{
    struct world w;

    three_machines(&w);
    user_submits(&w, "all.service", GLOBAL, INACTIVE);
    user_submits(&w, "x.service", PLAIN "StateDirectory=x\n[X-Fleet]\nMachineOf=all.service\n", INACTIVE);
    user_submits(&w, "x.timer", "[Timer]\nOnCalendar=daily\n", INACTIVE);
    user_submits(&w, "sharer.service", PLAIN "StateDirectory=x\n", INACTIVE);
    user_submits(&w, "client.service", "[Unit]\nWants=x.service\n" PLAIN, INACTIVE);
    for (unsigned i = 1; i <= 65; i++) {
        _cleanup_(freep) char *name = xasprintf("link%u.service", i),
                              *text = xasprintf(PLAIN "[X-Fleet]\nMachineOf=link%u.service\n", i - 1);

        user_submits(&w, name, text, INACTIVE);
    }
    for (enum tie_purpose purpose = 0; purpose < TIES_PURPOSE_COUNT; purpose++) {
        _cleanup_(name_set_done) struct name_set group = {0}, chain = {0}, part = {0};
        struct tie_walk walk = {w.registry, .purpose = purpose};

        name_set_add(&group, "x.service");
        assert_true(ties_walk(&walk, &group));
        assert_int_equal(name_set_has(&group, "x.timer"), expected[purpose].has_timer);
        assert_int_equal(name_set_has(&group, "all.service"), expected[purpose].has_global);
        assert_int_equal(name_set_has(&group, "sharer.service"), expected[purpose].has_sharer);
        assert_false(name_set_has(&group, "client.service"));
        name_set_add(&chain, "link30.service");
        assert_int_equal(ties_walk(&walk, &chain), expected[purpose].of_chain == 65);
        assert_int_equal(name_set_count(&chain), expected[purpose].of_chain);
        walk.accepts = is_before_link_9;
        name_set_add(&part, "link3.service");
        assert_true(ties_walk(&walk, &part));
        assert_int_equal(name_set_count(&part), 8);
    }
    world_done(&w);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_each_purpose_has_its_ties_and_its_limit)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
