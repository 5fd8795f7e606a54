/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's assignments reach a host in pieces that fit into frames. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "fleetd/leader/effects/effects.h"
#include "fleetd/leader/state.h"
#include "protocol/limits.h"

const struct registry *__wrap_store_registry(const struct store *store);
bool __wrap_downlink_send(struct downlink *downlink, const char *machine_id,
                          const Fleet__SessionDown *message);

static size_t removed_count, last_pieces;

const struct registry *__wrap_store_registry(const struct store *store)
{
    return NULL;
}

bool __wrap_downlink_send(struct downlink *downlink, const char *machine_id,
                          const Fleet__SessionDown *message)
{
    assert_true(fleet__session_down__get_packed_size(message) <= FRAME_MAX);
    assert_int_equal(last_pieces, 0);
    for (size_t i = 0; i < message->share->n_removed; i++)
        assert_int_equal(strtoul(message->share->removed[i], NULL, 10), removed_count++);
    last_pieces += !message->share->more;
    return true;
}

static void test_all_units_can_be_removed_at_once(void **state)
{
    struct leader leader = {0};
    struct effects effects = {0};
    struct effect *share = effects_add(&effects, EFFECT_SHARE);

    for (unsigned i = 0; i < UNITS_MAX; i++)
        strlist_take(&share->removed, xasprintf("%0247u.service", i));
    leader_carry_out(&leader, &effects);
    assert_int_equal(removed_count, UNITS_MAX);
    assert_int_equal(last_pieces, 1);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {cmocka_unit_test(test_all_units_can_be_removed_at_once)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
