/* SPDX-License-Identifier: Apache-2.0 */
/* How much history leaves free, and the claims of refused writes, in virtual time. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/disk_space.h"
#include "tests/unit/support/remove-directory.h"

#define MIB(count) ((uint64_t)(count) << 20)

static uint64_t clock_ms;
static const struct disk_space disk = {.size = MIB(6000), .free = MIB(200)};

uint64_t __wrap_now_ms(void); /* NOLINT(bugprone-reserved-identifier) */

uint64_t __wrap_now_ms(void) /* NOLINT(bugprone-reserved-identifier) */
{
    return clock_ms;
}

static int set_up(void **state)
{
    *state = mkdtemp(xstrdup("/tmp/fleet-claims.XXXXXX"));
    disk_claims_use(*state);
    clock_ms = 1000;
    return 0;
}

static int tear_down(void **state)
{
    const int r = remove_directory(*state);

    disk_claims_use(NULL);
    free(*state);
    return r;
}

static void test_what_history_leaves_free(void **state)
{
    static const struct {
        uint64_t size, claimed, wanted;
    } rows[] = {
        {0, 0, 0},
        {MIB(256), 0, MIB(128)},
        {MIB(6000), 0, MIB(1200)},
        {MIB(6000), MIB(500), MIB(1700)},
        {MIB(1000000), 0, MIB(4096)},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        assert_int_equal(disk_space_wanted(&(struct disk_space){rows[i].size, .claimed = rows[i].claimed}),
                         rows[i].wanted);
}

static void test_a_refused_write_waits_for_a_while(void **state)
{
    assert_int_equal(disk_space_require(&disk, MIB(200), DISK_WRITE_NEEDED), 0);
    assert_int_equal(disk_claimed(&disk), 0);
    assert_int_equal(disk_space_require(&disk, MIB(300), DISK_WRITE_NEEDED), -EAGAIN);
    assert_int_equal(disk_claimed(&disk), MIB(300));
    assert_int_equal(disk_claimed(&(struct disk_space){.size = MIB(7000)}), 0);
    clock_ms += DISK_YIELD_MS - 1;
    assert_int_equal(disk_space_require(&disk, MIB(300), DISK_WRITE_NEEDED), -EAGAIN);
    clock_ms++;
    assert_int_equal(disk_space_require(&disk, MIB(300), DISK_WRITE_NEEDED), -ENOSPC);
    clock_ms += DISK_CLAIM_MS;
    assert_int_equal(disk_claimed(&disk), 0);
    assert_int_equal(disk_space_require(&disk, MIB(300), DISK_WRITE_NEEDED), -EAGAIN);
}

static void test_only_its_own_success_ends_a_claim(void **state)
{
    assert_int_equal(disk_space_require(&disk, MIB(300), DISK_WRITE_NEEDED), -EAGAIN);
    assert_int_equal(disk_space_require(&disk, MIB(1), DISK_WRITE_NEEDED), 0);
    assert_int_equal(disk_claimed(&disk), MIB(300));
    assert_int_equal(
        disk_space_require(&(struct disk_space){disk.size, .free = MIB(400)}, MIB(300), DISK_WRITE_NEEDED),
        0);
    assert_int_equal(disk_claimed(&disk), 0);
}

static void test_a_write_that_can_never_fit_claims_nothing(void **state)
{
    assert_int_equal(disk_space_require(&disk, disk.size + 1, DISK_WRITE_NEEDED), -ENOSPC);
    assert_int_equal(disk_claimed(&disk), 0);
}

static void test_nobody_waits_for_a_claim_that_was_not_made(void **state)
{
    disk_claims_use("/dev/null/claims");
    assert_int_equal(disk_space_require(&disk, MIB(300), DISK_WRITE_NEEDED), -ENOSPC);
    disk_claims_use(NULL);
    assert_int_equal(disk_space_require(&disk, MIB(300), DISK_WRITE_NEEDED), -ENOSPC);
}

static void test_equal_disks_have_their_own_claims(void **state)
{
    const struct disk_space one = {disk.size, .id = 1}, two = {disk.size, .id = 2},
                            overlay = {disk.size, .id = 0};

    assert_int_equal(disk_space_require(&one, MIB(300), DISK_WRITE_NEEDED), -EAGAIN);
    assert_int_equal(disk_claimed(&one), MIB(300));
    assert_int_equal(disk_claimed(&two), 0);
    assert_int_equal(disk_claimed(&overlay), MIB(300));
    assert_int_equal(disk_space_require(&overlay, MIB(100), DISK_WRITE_NEEDED), -EAGAIN);
    assert_int_equal(disk_claimed(&two), MIB(100));
}

static void test_spare_copies_yield_after_history_and_not_to_each_other(void **state)
{
    assert_int_equal(disk_offer_spare(&disk), 0);
    assert_int_equal(disk_space_require(&disk, MIB(900), DISK_WRITE_SPARE), -EAGAIN);
    clock_ms += DISK_YIELD_MS;
    assert_int_equal(disk_space_require(&disk, MIB(900), DISK_WRITE_SPARE), -ENOSPC);
    assert_int_equal(disk_offer_spare(&disk), 0);

    assert_int_equal(disk_space_require(&disk, MIB(300), DISK_WRITE_NEEDED), -EAGAIN);
    assert_int_equal(disk_claimed(&disk), MIB(300));
    assert_int_equal(disk_offer_spare(&disk), 0);
    clock_ms += DISK_YIELD_MS;
    assert_int_equal(disk_offer_spare(&disk), MIB(100));
    assert_int_equal(disk_space_require(&disk, MIB(300), DISK_WRITE_NEEDED), -EAGAIN);
    clock_ms += DISK_SPARE_MS;
    assert_int_equal(disk_space_require(&disk, MIB(300), DISK_WRITE_NEEDED), -ENOSPC);
}

static void test_a_write_of_unknown_size_takes_all_that_yields_to_its_kind(void **state)
{
    assert_int_equal(disk_offer_spare(&disk), 0);
    assert_int_equal(disk_space_require(&disk, MIB(5000), DISK_WRITE_SPARE), -EAGAIN);
    assert_int_equal(disk_claim_all(&disk, DISK_WRITE_SPARE), DISK_YIELD_MS);
    assert_int_equal(disk_claimed(&disk), disk.size);
    clock_ms += DISK_YIELD_MS;
    assert_int_equal(disk_offer_spare(&disk), 0);

    assert_int_equal(disk_space_require(&disk, MIB(5000), DISK_WRITE_NEEDED), -EAGAIN);
    assert_int_equal(disk_claim_all(&disk, DISK_WRITE_NEEDED), DISK_YIELD_MS + DISK_SPARE_MS);
    assert_int_equal(disk_offer_spare(&disk), 0);
    clock_ms += DISK_YIELD_MS;
    assert_int_equal(disk_offer_spare(&disk), 1);
    clock_ms += DISK_CLAIM_MS;
    assert_int_equal(disk_offer_spare(&disk), 0);
}

static void test_a_large_claim_hides_no_smaller_one(void **state)
{
    const struct disk_space later = {disk.size, .free = MIB(400)};

    assert_int_equal(disk_space_require(&disk, MIB(5000), DISK_WRITE_NEEDED), -EAGAIN);
    clock_ms += DISK_YIELD_MS;
    assert_int_equal(disk_space_require(&disk, MIB(300), DISK_WRITE_NEEDED), -EAGAIN);
    assert_int_equal(disk_claimed(&disk), MIB(300));
    clock_ms += DISK_YIELD_MS;
    assert_int_equal(disk_offer_spare(&disk), MIB(100));
    assert_int_equal(disk_claimed(&later), MIB(5000));
    assert_int_equal(disk_claimed(&(struct disk_space){disk.size, .free = MIB(5500)}), MIB(5000));
    assert_int_equal(disk_offer_spare(&later), MIB(4600));
}

static void test_a_writer_calls_for_a_spare_copy_long_after_its_round(void **state)
{
    assert_int_equal(disk_offer_spare(&disk), 0);
    assert_int_equal(disk_space_require(&disk, MIB(900), DISK_WRITE_SPARE), -EAGAIN);
    clock_ms += DISK_YIELD_MS;
    assert_false(disk_spares_are_claimed());
    clock_ms += 100 * DISK_CLAIM_MS;
    assert_int_equal(disk_space_require(&disk, MIB(300), DISK_WRITE_NEEDED), -EAGAIN);
    assert_false(disk_spares_are_claimed());
    clock_ms += DISK_YIELD_MS;
    assert_int_equal(disk_space_require(&disk, MIB(300), DISK_WRITE_NEEDED), -EAGAIN);
    assert_true(disk_spares_are_claimed());
    clock_ms += DISK_CLAIM_MS;
    assert_false(disk_spares_are_claimed());
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_what_history_leaves_free),
        TEST(test_a_refused_write_waits_for_a_while),
        TEST(test_only_its_own_success_ends_a_claim),
        TEST(test_a_write_that_can_never_fit_claims_nothing),
        TEST(test_equal_disks_have_their_own_claims),
        TEST(test_spare_copies_yield_after_history_and_not_to_each_other),
        TEST(test_a_write_of_unknown_size_takes_all_that_yields_to_its_kind),
        TEST(test_a_large_claim_hides_no_smaller_one),
        TEST(test_a_writer_calls_for_a_spare_copy_long_after_its_round),
        TEST(test_nobody_waits_for_a_claim_that_was_not_made),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
