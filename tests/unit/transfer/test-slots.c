/* SPDX-License-Identifier: Apache-2.0 */
/* What remains of a mirror whose copy is kept. */
#include <config.h>

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "tests/unit/support/remove-directory.h"
#include "transfer/rounds/slots.h"

#define WORK SITE_WORK_PREFIX "7-db"

static void test_only_an_intact_copy_makes_the_other_slot_spare(void **state)
{
    static const char *const names[] = {WORK "/0", WORK "/1", WORK "/" SITE_SHADOW};
    static const struct {
        const char *before, *after; /* The first letters of the copies. */
        unsigned spare;
        bool has_copy, is_damaged;
    } rows[] = {
        {"01", "0", 1, true, false},   {"01", "1", 0, true, false}, {"01", "01", 1, true, true},
        {"01", "01", 0, false, false}, {"1", "1", 1, true, false},  {"s", "", 0, false, false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(freep) char *path = xasprintf("%s/test-slots-XXXXXX", getenv("TMPDIR") ?: "/tmp");
        _cleanup_(closep) int parent = open(mkdtemp(path), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
        const struct site site = {
            "db", 7, .mirror_id = 7, .parent = parent, .data = (char *)"db", .work = (char *)WORK};
        struct slots slots = {.id = 7, .spare = rows[i].spare, .has_copy = rows[i].has_copy};

        assert_int_equal(mkdirat(parent, WORK, 0700), 0);
        for (size_t k = 0; k < ARRAY_SIZE(names); k++)
            if (strchr(rows[i].before, "01s"[k]) != NULL)
                assert_int_equal(mkdirat(parent, names[k], 0700), 0);
        assert_int_equal(slots_verify(&slots, &site, 1, false, NULL), 0); /* It takes the digests. */
        if (rows[i].is_damaged)
            assert_int_equal(mkdirat(parent, WORK "/0/new", 0700), 0);
        assert_int_equal(slots_delete_spares(&slots, &site, 1, NULL), 0);
        for (size_t k = 0; k < ARRAY_SIZE(names); k++)
            assert_int_equal(faccessat(parent, names[k], F_OK, 0) == 0,
                             strchr(rows[i].after, "01s"[k]) != NULL);
        assert_int_equal(faccessat(parent, WORK, F_OK, 0) == 0, rows[i].after[0] != '\0');
        remove_directory(path);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_an_intact_copy_makes_the_other_slot_spare),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
