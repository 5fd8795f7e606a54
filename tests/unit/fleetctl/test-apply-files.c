/* SPDX-License-Identifier: Apache-2.0 */
/* Which files "fleetctl apply" takes of a folder, and the folder's name. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "fleetctl/changes/apply_files.h"
#include "fleetctl/changes/directory_source.h"

static char top[] = "/tmp/test-apply-files-XXXXXX";

static int make_folder(void **state)
{
    return mkdtemp(top) == NULL || chdir(top) < 0 || mkdir("site", 0700) < 0 || chdir("site") < 0;
}

static int remove_folder(void **state)
{
    return chdir("..") < 0 || rmdir("site") < 0 || rmdir(top) < 0;
}

static void write_unit(const char *name)
{
    FILE *file = fopen(name, "w");

    assert_non_null(file);
    fputs("[Service]\nExecStart=/bin/true\n", file);
    assert_int_equal(fclose(file), 0);
}

static int read_folder(struct apply_files *files, const char *path)
{
    struct strlist args = {0};
    struct ctl ctl = {0};
    struct apply_source *source = directory_source_new(&ctl);
    int r;

    strlist_add(&args, path);
    r = apply_files_read(files, source, &args);
    if (r == 0)
        r = apply_files_build(files, BUILDS_CHECK);
    apply_source_free(source);
    ctl_done(&ctl);
    strlist_done(&args);
    return r;
}

static void a_folder_has_its_real_name(void **state)
{
    static const char *const paths[] = {".", "../site/", "./../site"};
    _cleanup_(freep) char *real = realpath(".", NULL);

    write_unit("web.service");
    write_unit("README.md");
    write_unit("web.service~");
    write_unit(".hidden one.service");
    for (size_t i = 0; i < ARRAY_SIZE(paths); i++) {
        _cleanup_(apply_files_done) struct apply_files files = {0};

        assert_int_equal(read_folder(&files, paths[i]), 0);
        assert_int_equal(files.count, 1);
        assert_int_equal(files.items[0].directory, 0);
        assert_string_equal(files.directories.items[0], real);
    }
    unlink("README.md");
    unlink("web.service~");
    unlink(".hidden one.service");
    unlink("web.service");
}

static void a_wrong_name_is_no_reason_to_leave_a_unit_out(void **state)
{
    _cleanup_(apply_files_done) struct apply_files files = {0};

    write_unit("web.service");
    write_unit("my app.service");
    assert_int_equal(read_folder(&files, "."), -EINVAL);
    unlink("my app.service");
    unlink("web.service");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_folder_has_its_real_name),
        cmocka_unit_test(a_wrong_name_is_no_reason_to_leave_a_unit_out),
    };

    return cmocka_run_group_tests(tests, make_folder, remove_folder);
}
