/* SPDX-License-Identifier: Apache-2.0 */
/* Which files a move refuses from a machine that is not trusted. */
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
#include "transfer/privileges.h"

static int setup(void **state)
{
    char *path = xasprintf("%s/test-privileges-XXXXXX", getenv("TMPDIR") ?: "/tmp");

    *state = path;
    return mkdtemp(path) != NULL ? chdir(path) : -1;
}

static int teardown(void **state)
{
    remove_directory(*state);
    free(*state);
    return 0;
}

/* Outside of the file's group, a user cannot set the set-gid bit. */
static void make(const char *path, mode_t mode)
{
    assert_int_equal(S_ISDIR(mode) ? mkdir(path, 0700) : mknod(path, mode & S_IFMT, 0), 0);
    assert_int_equal(chown(path, geteuid(), getegid()), 0);
    assert_int_equal(chmod(path, mode & ALLPERMS), 0);
}

/* 'part' NULL: the tree passes. */
static void assert_check(uint64_t until_ms, const char *part)
{
    struct err err = {0};

    assert_int_equal(privileges_check(AT_FDCWD, until_ms, &err), part != NULL ? -EPERM : 0);
    if (part != NULL && strstr(err.text, part) == NULL)
        fail_msg("\"%s\" lacks \"%s\"", err.text, part);
    assert_true(strlen(err.text) < 340); /* The site's name comes before it, within 400 bytes. */
}

static void test_ordinary_data_passes(void **state)
{
    make("shared", S_IFDIR | 07775);
    make("shared/text", S_IFREG | 02664);
    make("program", S_IFREG | 01755);
    make("pipe", S_IFIFO | 06755);
    assert_int_equal(symlink("/bin/su", "link"), 0);
    assert_int_equal(symlink("/bin", "directory"), 0);
    assert_check(UINT64_MAX, NULL);
}

static void test_privileged_files_are_named(void **state)
{
    make("a", S_IFDIR | 0700);
    make("a/group", S_IFREG | 02010);
    assert_check(UINT64_MAX, "files: a/group (set-gid); remove them");
    assert_check(0, NULL);
    assert_int_equal(unlink("a/group"), 0);
    for (unsigned i = 0; i < 5; i++) {
        _cleanup_(freep) char *path = xasprintf("a/%0200u", i);

        make(path, S_IFREG | 04000);
    }
    assert_check(UINT64_MAX, " (set-uid) and 2 more; remove them");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_ordinary_data_passes, setup, teardown),
        cmocka_unit_test_setup_teardown(test_privileged_files_are_named, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
