/* SPDX-License-Identifier: Apache-2.0 */
/* A stored inventory (tests/data/README.md) still tells a faithful copy of its data from other data. */
#include <config.h>

#include <fcntl.h>
#include <setjmp.h>
#include <spawn.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "tests/unit/support/remove-directory.h"
#include "transfer/inventories/inventory.h"

#define MIRROR_ID 7
#define MTIME_S   1700000000
#define SLOT      "private/.fleet-move-38-db/0"

static char *samples; /* An absolute path, because each test changes its directory. */
static char *sample;
static size_t sample_size;

static int setup(void **state)
{
    _cleanup_(freep) char *name = xasprintf("%s/inventory-1", samples);
    _cleanup_(closep) int file = open(name, O_RDONLY | O_CLOEXEC);
    char *path = xasprintf("%s/test-inventory-XXXXXX", getenv("TMPDIR") ?: "/tmp");

    *state = path;
    assert_int_equal(file_read_fd(file, 4096, &sample, &sample_size), 0);
    return mkdtemp(path) == NULL ? -1 : chdir(path) ?: mkdir("data", 0700) ?: mkdir("data/table", 0700);
}

static int teardown(void **state)
{
    remove_directory(*state);
    free(*state);
    free(sample);
    return 0;
}

static void write_file(const char *path, const char *bytes, size_t size, time_t mtime_s)
{
    _cleanup_(closep) int file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);

    assert_int_equal(file_write_all(file, bytes, size), 0);
    assert_int_equal(futimens(file, (struct timespec[]){{mtime_s, 0}, {mtime_s, 0}}), 0);
}

static int judge(const char *rows, time_t mtime_s)
{
    _cleanup_(inventories_done) struct inventories all = inventories_of(open(".", O_RDONLY | O_CLOEXEC));
    _cleanup_(inventory_done) struct inventory inventory = {.file = -1, .data = -1};
    _cleanup_(freep) char *name = xasprintf("%d", MIRROR_ID);

    write_file(name, sample, sample_size, MTIME_S);
    write_file("data/table/rows", rows, strlen(rows), mtime_s);
    inventory = inventory_open(&all, MIRROR_ID, NULL);
    assert_int_equal(inventory.header.generation, 42);
    assert_true(inventory.header.is_sealed);
    return inventory_judge(&inventory, NULL);
}

static void test_format_1(void **state)
{
    assert_int_equal(judge("tea\n", MTIME_S), 0);
    assert_int_equal(judge("tea\n", MTIME_S - 1), 1);
    assert_int_equal(judge("", MTIME_S), 1);
}

static void unpack(const char *name)
{
    _cleanup_(freep) char *archive = xasprintf("%s/hosts-14/%s.tar.gz", samples, name);
    char *arguments[] = {(char *)"tar", (char *)"--no-same-owner", (char *)"-xf", archive, NULL};
    int status;
    pid_t pid;

    assert_int_equal(posix_spawnp(&pid, "tar", NULL, NULL, arguments, environ), 0);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_int_equal(status, 0);
}

/* Judges a slot of the mirror as if it were the data of the home. */
static int judge_slot(void)
{
    _cleanup_(inventories_done) struct inventories all = {.directory = -1};
    _cleanup_(inventory_done) struct inventory inventory = {.file = -1, .data = -1};

    unpack("inventories"); /* A judgement may change them. */
    all = inventories_of(open(".fleet-inventories/db-0352a8acc949c7df", O_RDONLY | O_CLOEXEC));
    inventory = inventory_open(&all, 38, NULL);
    assert_string_equal(inventory.header.place, "db");
    assert_int_equal(inventory.header.generation, 2029728628746444);
    assert_true(inventory.header.is_sealed);
    closep(&inventory.data);
    inventory.data = open(SLOT, O_RDONLY | O_CLOEXEC);
    return inventory_judge(&inventory, NULL);
}

static void test_the_inventory_of_3_2(void **state)
{
    unpack("mirror");
    assert_int_equal(judge_slot(), 0);
    write_file(SLOT "/rows", "saved\n", strlen("saved\n"), MTIME_S);
    assert_int_equal(judge_slot(), 1);

    unpack("mirror");
    assert_int_equal(judge_slot(), 0);
    assert_int_equal(unlink(SLOT "/hard"), 0);
    assert_int_equal(judge_slot(), 1);
}

/* Each digit is the size of a file, and "-" is a file that does not exist. */
static struct listing list_files(const char *sizes)
{
    _cleanup_(closep) int data = open("data", O_RDONLY | O_CLOEXEC);
    struct listing listing = {0};

    for (size_t i = 0; sizes[i] != '\0'; i++) {
        _cleanup_(freep) char *path = xasprintf("data/table/%zu", i);

        if (sizes[i] == '-')
            (void)unlink(path);
        else
            write_file(path, "123456789", (size_t)(sizes[i] - '0'), MTIME_S);
    }
    assert_int_equal(listing_make(&listing, data, NULL), 0);
    return listing;
}

static void test_a_wipe_differs_from_a_clean_stop(void **state)
{
    static const struct {
        const char *before, *now;
        bool is_wiped;
    } rows[] = {
        {"-----", "-----", false}, {"9----", "-----", true},  {"0----", "-----", true},
        {"9----", "1----", true},  {"9----", "5----", false}, {"9----", "-9---", true},
        {"199--", "1----", false}, {"19999", "1----", true},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(listing_done) struct listing before = list_files(rows[i].before),
                                               now = list_files(rows[i].now);

        assert_int_equal(listing_is_wiped(&before, &now), rows[i].is_wiped);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_format_1, setup, teardown),
        cmocka_unit_test_setup_teardown(test_the_inventory_of_3_2, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_wipe_differs_from_a_clean_stop, setup, teardown),
    };

    samples = realpath(SOURCE_DIR "/tests/data", NULL);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
