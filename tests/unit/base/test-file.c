/* SPDX-License-Identifier: Apache-2.0 */
/* Reading files and directories. */
#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/str.h"

static char directory[] = "/tmp/test-file-XXXXXX";

static int make_files(void **state)
{
    _cleanup_(closep) int fd = -1;

    if (mkdtemp(directory) == NULL || chdir(directory) < 0)
        return -1;
    fd = open(".", O_RDONLY | O_CLOEXEC);
    return file_replace(fd, "five", "ab\0de", 5, 0600) | file_replace(fd, ".empty", "", 0, 0600) |
           symlink("five", "link") | symlink(".", "here") | mkfifo("fifo", 0600);
}

static int remove_files(void **state)
{
    _cleanup_(closedirp) DIR *dir = opendir(directory);

    DIRECTORY_FOREACH (entry, dir)
        unlinkat(dirfd(dir), entry->d_name, 0);
    return rmdir(directory);
}

static void test_refusals(void **state)
{
    char *text = NULL;

    assert_int_equal(file_read("missing", 9, &text, NULL), -ENOENT);
    assert_int_equal(file_read(".", 9, &text, NULL), -EISDIR);
    assert_int_equal(file_read("five", 4, &text, NULL), -EFBIG);
    assert_int_equal(file_read("/dev/zero", 100000, &text, NULL), -EFBIG);
    assert_int_equal(file_read_at(AT_FDCWD, "link", FILE_NO_LINK, 9, &text, NULL), -ELOOP);
    assert_int_equal(file_read_at(AT_FDCWD, "fifo", FILE_REGULAR, 9, &text, NULL), -EINVAL);
    assert_null(text);
}

static void test_files_at_the_limit(void **state)
{
    _cleanup_(freep) char *text = NULL, *empty = NULL;
    size_t size;

    assert_int_equal(file_read_at(AT_FDCWD, "link", FILE_REGULAR, 5, &text, &size), 0);
    assert_int_equal(size, 5);
    assert_memory_equal(text, "ab\0de", 6);
    assert_int_equal(file_read(".empty", 0, &empty, NULL), 0);
    assert_string_equal(empty, "");
}

static void test_a_pipe_has_no_known_size(void **state)
{
    static const size_t sizes[] = {4095, 4096, 4097, 8194, 8195, 30000};
    static char bytes[30000];

    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (char)(1 + i % 101);
    for (size_t i = 0; i < ARRAY_SIZE(sizes); i++) {
        _cleanup_(freep) char *text = NULL;
        int fds[2];

        assert_int_equal(pipe(fds), 0);
        assert_int_equal(file_write_all(fds[1], bytes, sizes[i]), 0);
        close(fds[1]);
        assert_int_equal(file_read_fd(fds[0], sizeof bytes, &text, NULL), 0);
        close(fds[0]);
        assert_int_equal(strlen(text), sizes[i]);
        assert_memory_equal(text, bytes, sizes[i]);
    }
}

static void test_the_head_of_a_file(void **state)
{
    char text[8] = "xxxxxxx";

    assert_int_equal(file_read_head("five", text, 2), 1);
    assert_string_equal(text, "a");
    assert_int_equal(file_read_head("five", text, sizeof text), 5);
    assert_int_equal(file_read_head("missing", text, sizeof text), -ENOENT);
    assert_string_equal(text, "");
}

static void test_entries_of_a_directory(void **state)
{
    _cleanup_(closedirp) DIR *dir = directory_open_at(AT_FDCWD, "here", 0);
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(freep) char *all = NULL;

    assert_null(directory_open_at(AT_FDCWD, "here", O_NOFOLLOW));
    assert_null(directory_next(directory_open_at(AT_FDCWD, "fifo", 0)));
    assert_int_equal(errno, ENOTDIR);
    DIRECTORY_FOREACH (entry, dir)
        strlist_add(&names, entry->d_name);
    assert_int_equal(errno, 0);
    strlist_sort(&names);
    all = strlist_join(&names, " ");
    assert_string_equal(all, ".empty fifo five here link");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_refusals),
        cmocka_unit_test(test_files_at_the_limit),
        cmocka_unit_test(test_a_pipe_has_no_known_size),
        cmocka_unit_test(test_the_head_of_a_file),
        cmocka_unit_test(test_entries_of_a_directory),
    };

    return cmocka_run_group_tests(tests, make_files, remove_files);
}
