/* SPDX-License-Identifier: Apache-2.0 */
/* What takes the space of a disk. A real shell runs the script. */
#include <config.h>

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/worker/usage/disk_uses.h"
#include "tests/unit/support/remove-directory.h"

#define MIB ((uint64_t)1 << 20)

static void add_unit(struct disk_uses *uses, const char *unit, const char *path)
{
    disk_uses_add_unit(uses, unit, &(struct strlist){.items = (char **)&path, .count = 1});
}

static void test_the_largest_uses_remain(void **state)
{
    _cleanup_(disk_uses_done) struct disk_uses uses = {0};

    add_unit(&uses, "db.service", "/var/lib/db");
    add_unit(&uses, "sharer.service", "/var/lib/db");
    add_unit(&uses, "wiki.service", "/var/lib/wiki");
    disk_uses_read(&uses, "2000\ttotal\n4000\ttotal\n0\ttotal\n5\ttotal\n", 7000);
    assert_int_equal(uses.count, 3);
    assert_true(uses.items[0].kind == DISK_USE_MIRRORS && uses.items[0].bytes == 4000);
    assert_string_equal(uses.items[1].unit, "db.service");
    assert_true(uses.items[2].kind == DISK_USE_OTHER && uses.items[2].bytes == 995);
}

static void test_a_cut_output_names_nothing(void **state)
{
    static const char *const outputs[] = {"", "1\ttotal\n", "1\ttotal\n2\ttotal\n3",
                                          "1\ttotal\nx\n3\ttotal\n"};

    for (size_t i = 0; i < ARRAY_SIZE(outputs); i++) {
        _cleanup_(disk_uses_done) struct disk_uses uses = {0};

        add_unit(&uses, "db.service", "/var/lib/db");
        disk_uses_read(&uses, outputs[i], 7000);
        assert_int_equal(uses.count, 0);
    }
}

static void make_directory_with(const char *root, const char *name, uint64_t bytes)
{
    _cleanup_(freep) char *directory = xasprintf("%s/%s", root, name),
                          *file = xasprintf("%s/file", directory);
    _cleanup_(closep) int fd = -1;

    assert_int_equal(mkdir(directory, 0700), 0);
    fd = open(file, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    assert_int_equal(posix_fallocate(fd, 0, (off_t)bytes), 0);
}

static void test_the_script_measures_odd_names_and_skips_other_disks(void **state)
{
    char root[] = "/tmp/fleet-uses.XXXXXX", output[256] = "";
    _cleanup_(freep) char *data = xasprintf("%s/it's $HOME *", mkdtemp(root)), *script = NULL;
    _cleanup_(disk_uses_done) struct disk_uses uses = {0};
    FILE *shell;

    make_directory_with(root, "it's $HOME *", 3 * MIB);
    make_directory_with(root, ".fleet-move-7-db", 1);
    make_directory_with(root, ".fleet-move-7-db/0", 2 * MIB);
    make_directory_with(root, ".fleet-move-7-db/1", 2 * MIB);
    add_unit(&uses, "db.service", data);
    add_unit(&uses, "elsewhere.service", "/proc/self");
    script = disk_uses_script(&uses, root);
    shell = popen(script, "re"); /* NOLINT(cert-env33-c) */
    assert_true(fread(output, 1, sizeof output - 1, shell) > 0);
    assert_int_equal(pclose(shell), 0);
    assert_int_equal(remove_directory(root), 0);
    disk_uses_read(&uses, output, 7 * MIB);
    assert_int_equal(uses.count, 2);
    assert_true(uses.items[0].kind == DISK_USE_MIRRORS && uses.items[0].bytes / MIB == 4);
    assert_true(uses.items[1].kind == DISK_USE_DATA && uses.items[1].bytes / MIB == 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_largest_uses_remain),
        cmocka_unit_test(test_a_cut_output_names_nothing),
        cmocka_unit_test(test_the_script_measures_odd_names_and_skips_other_disks),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
