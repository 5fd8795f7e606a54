/* SPDX-License-Identifier: Apache-2.0 */
/* Another machine's list of paths reaches nothing outside of its copy. A backlog is whole, or void. */
#include <config.h>

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "tests/unit/support/remove-directory.h"
#include "transfer/trees/local_copy.h"
#include "transfer/trees/path_list.h"

static void malformed_paths_are_refused(void **state)
{
    static const char *const bad[] = {"",          "/",  "/a",   "a",    "..",  "../a", "./..",
                                      "./a/../..", "./", "./a/", ".//a", "./.", ".a"};
    static const char good[] = "./b\0.\0./...\0./b\0./b/..c";
    _cleanup_(strlist_done) struct strlist paths = {0};
    _cleanup_(freep) char *too_long = xasprintf("./%0256d", 0), *joined = NULL;

    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        assert_false(path_list_parse(bad[i], strlen(bad[i]) + 1, &paths));
    assert_false(path_list_parse(too_long, strlen(too_long) + 1, &paths));
    assert_false(path_list_parse(good, sizeof good - 1, &paths));
    assert_true(path_list_parse(good, sizeof good, &paths));
    joined = strlist_join(&paths, " ");
    assert_string_equal(joined, ". ./... ./b ./b/..c");
}

static void no_link_is_followed(void **state)
{
    _cleanup_(strlist_done) struct strlist paths = {0};
    _cleanup_(closep) int source = -1, copy = -1;

    assert_int_equal(mkdir("source", 0700) ?: mkdir("source/out", 0700) ?: mknod("source/out/new", 0600, 0), 0);
    assert_int_equal(mkdir("copy", 0700) ?: mkdir("copy/in", 0700) ?: mknod("outside", 0600, 0), 0);
    assert_int_equal(symlink("..", "source/in") ?: symlink("..", "copy/out"), 0);
    source = open("source", O_RDONLY | O_CLOEXEC);
    copy = open("copy", O_RDONLY | O_CLOEXEC);
    strlist_add_split(&paths, "./in/outside ./out/new", ' ');
    local_copy_catch_up(source, copy, &paths);
    assert_int_equal(local_copy_delete(copy, "./out/outside", NULL), 0);
    assert_int_equal(access("outside", F_OK), 0);
    assert_int_equal(access("new", F_OK), -1);
    assert_int_equal(access("copy/in/outside", F_OK), -1);
}

static void a_gap_voids_a_backlog(void **state)
{
    const struct strbuf change = {(char *)"./a", .size = sizeof "./a"};
    _cleanup_(strlist_done) struct strlist paths = {0};

    backlog_reset("db", "0", 7);
    backlog_add("db", "0", AT_FDCWD, &change);
    assert_true(backlog_read("db", "0", 7, &paths) && paths.count == 1);
    assert_false(backlog_read("db", "0", 8, &paths));
    backlog_add("db", "0", AT_FDCWD, NULL);
    backlog_add("db", "0", AT_FDCWD, &change);
    assert_false(backlog_read("db", "0", 7, &paths));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(malformed_paths_are_refused),
                                       cmocka_unit_test(no_link_is_followed),
                                       cmocka_unit_test(a_gap_voids_a_backlog)};
    _cleanup_(freep) char *path = xasprintf("%s/test-path-list-XXXXXX", getenv("TMPDIR") ?: "/tmp");
    int failures;

    if (mkdtemp(path) == NULL || chdir(path) < 0)
        return EXIT_FAILURE;
    failures = cmocka_run_group_tests(tests, NULL, NULL);
    remove_directory(path);
    return failures;
}
