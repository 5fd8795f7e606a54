/* SPDX-License-Identifier: Apache-2.0 */
/* After any changes of a tree, an update makes its copy equal, although it skips the entries with known
 * stamps.
 */
#include <config.h>

#include <fcntl.h>
#include <limits.h>
#include <linux/fs.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <time.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/times.h"
#include "fleetd/worker/move/local_copy.h"
#include "tests/unit/support/remove-directory.h"

#define SEEDS   6u
#define UPDATES 25u
#define CHANGES 12u
#define TICK_US 11000 /* So that the next change gets another ctime. */

static uint64_t seed;

static unsigned below(unsigned limit)
{
    seed = seed * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (unsigned)(seed >> 33) % limit;
}

static int setup(void **state)
{
    char *path = xasprintf("%s/test-local-copy-XXXXXX", getenv("TMPDIR") ?: "/tmp");

    *state = path;
    return mkdtemp(path) == NULL ? -1 : chdir(path) ?: mkdir("data", 0700) ?: mkdir("copy", 0700);
}

static int teardown(void **state)
{
    remove_directory(*state);
    free(*state);
    return 0;
}

static char *any_path(void)
{
    char *path = xstrdup("data/a/a/a");

    for (size_t at = strlen("data/"); path[at - 1] != '\0'; at += 2)
        path[at] = (char)('a' + below(3));
    path[strlen("data/a") + (size_t)2 * below(3)] = '\0';
    return path;
}

static void write_somewhere(const char *path)
{
    _cleanup_(closep) int fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
    char bytes[9000];

    memset(bytes, (int)below(3), sizeof bytes);
    if (below(4) == 0)
        (void)!ftruncate(fd, below(300000));
    else
        (void)!pwrite(fd, bytes, below(sizeof bytes), below(300000));
    if (below(2) == 0) /* No size or mtime shows the next write. */
        (void)futimens(fd, (struct timespec[2]){{.tv_sec = 5}, {.tv_sec = 5}});
}

/* Many of these fail, such as a rename of what does not exist. Links lead nowhere. */
static void change(void)
{
    _cleanup_(freep) char *a = any_path(), *b = any_path();

    switch (below(12)) {
    case 0:
    case 1: (void)mkdir(a, 0700); break;
    case 2: (void)remove(a); break;
    case 3: (void)rename(a, b); break;
    case 4: (void)renameat2(AT_FDCWD, a, AT_FDCWD, b, RENAME_EXCHANGE); break;
    case 5: (void)!link(a, b); break;
    case 6: (void)!symlink(below(2) ? "x" : "y", a); break;
    case 7: (void)chmod(a, 0700 | below(0100)); break;
    case 8: (void)(below(2) ? lsetxattr(a, "user.a", b, strlen(b), 0) : lremovexattr(a, "user.a")); break;
    default: write_somewhere(a);
    }
}

static bool describe(const struct scan_entry *entry, void *lines)
{
    _cleanup_(freep) char *path = xasprintf("/proc/self/fd/%d/%s", entry->directory, entry->name),
                          *bytes = NULL;
    char target[PATH_MAX] = "", attribute[PATH_MAX] = "";
    uint64_t sum = 0;
    size_t size = 0;

    (void)!readlink(path, target, sizeof target - 1);
    (void)lgetxattr(path, "user.a", attribute, sizeof attribute - 1);
    if (S_ISREG(entry->st.st_mode))
        assert_int_equal(file_read(path, SIZE_MAX / 2, &bytes, &size), 0);
    for (size_t i = 0; i < size; i++)
        sum = sum * 31 + (unsigned char)bytes[i];
    strlist_take(lines, xasprintf("%s %o %ld %ld.%ld %zu %lx %s %s", entry->path, entry->st.st_mode,
                                  (long)entry->st.st_nlink, (long)entry->st.st_mtim.tv_sec,
                                  entry->st.st_mtim.tv_nsec, size, (unsigned long)sum, target, attribute));
    return true;
}

static char *listing(int directory)
{
    _cleanup_(strlist_done) struct strlist lines = {0};

    assert_int_equal(scan_walk(directory, describe, &lines, NULL), 0);
    strlist_sort(&lines);
    return strlist_join(&lines, "\n");
}

static int update(struct stamps *stamps, uint64_t until_ms)
{
    _cleanup_(closep) int data = open("data", O_RDONLY | O_CLOEXEC),
                          copy = open("copy", O_RDONLY | O_CLOEXEC);
    _cleanup_(scan_done) struct scan scan = {
        .salt = "", .copied = *stamps, .has_top = true, .synced_at = time(NULL) + 60};
    const int r = local_copy_update(data, copy, &scan, until_ms, &(struct err){0});
    _cleanup_(freep) char *wanted = listing(data), *found = listing(copy);

    *stamps = scan.stamps;
    scan.stamps = (struct stamps){0};
    if (r == 0)
        assert_string_equal(found, wanted);
    usleep(TICK_US);
    return r;
}

static void copies_are_equal(void **state)
{
    struct stamps stamps = {0};

    for (unsigned first = 1; first <= SEEDS; first++) {
        seed = first;
        for (unsigned i = 0; i < UPDATES * CHANGES; i++) {
            change();
            if (i % CHANGES == CHANGES - 1)
                assert_int_equal(update(&stamps, UINT64_MAX), 0);
        }
    }
    free(stamps.items);
}

static void holes_stay_and_a_late_update_ends(void **state)
{
    _cleanup_(closep) int fd = open("data/sparse", O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    struct stamps stamps = {0};
    struct stat st;

    assert_int_equal(pwrite(fd, "x", 1, 8 << 20), 1);
    assert_int_equal(update(&stamps, UINT64_MAX), 0);
    assert_int_equal(stat("copy/sparse", &st), 0);
    assert_in_range(st.st_blocks, 0, 1000);
    assert_int_equal(update(&stamps, now_ms()), -ETIME);
    free(stamps.items);
}

/* A unit gets the copy into this state by exchanging a directory and a link during a scan. */
static void no_link_in_the_copy_is_followed(void **state)
{
    struct stamps stamps = {0};

    assert_int_equal(mkdir("outside", 0700) ?: mkdir("data/a", 0700) ?: mknod("data/a/file", 0600, 0), 0);
    assert_int_equal(update(&stamps, UINT64_MAX), 0);
    assert_int_equal(rename("copy/a", "gone") ?: symlink("../outside", "copy/a"), 0);
    assert_int_equal(chmod("data/a/file", 0700), 0);
    assert_int_equal(update(&stamps, UINT64_MAX), -EAGAIN);
    assert_int_equal(access("outside/file", F_OK), -1);
    free(stamps.items);
}

#define DISK_BYTES (64 << 20)

static off_t free_bytes(void)
{
    struct stat data = {0}, copy = {0};

    (void)stat("data/large", &data);
    (void)stat("copy/large", &copy);
    return DISK_BYTES - (data.st_blocks + copy.st_blocks) * S_BLKSIZE;
}

/* A small disk, on which only the file "large" counts. */
int fstatvfs(int fd, struct statvfs *ret)
{
    *ret = (struct statvfs){.f_frsize = 1, .f_blocks = DISK_BYTES, .f_bavail = MAX(free_bytes(), 0)};
    return 0;
}

/* The data grows between the first pass and the pause. */
static void a_copy_does_not_fill_the_disk(void **state)
{
    struct stamps stamps = {0};
    _cleanup_(closep) int fd = open("data/large", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    static char chunk[1 << 20];

    if (ioctl(fd, FICLONE, fd) == 0) /* A reflink takes no space. */
        skip();
    assert_int_equal(update(&stamps, UINT64_MAX), 0);
    memset(chunk, 'x', sizeof chunk);
    for (size_t size = 0; size < DISK_BYTES / 2; size += sizeof chunk)
        assert_int_equal(write(fd, chunk, sizeof chunk), sizeof chunk);
    assert_int_equal(update(&stamps, UINT64_MAX - 1), -ENOSPC);
    assert_true(free_bytes() > DISK_BYTES / 16);
    free(stamps.items);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(copies_are_equal, setup, teardown),
        cmocka_unit_test_setup_teardown(holes_stay_and_a_late_update_ends, setup, teardown),
        cmocka_unit_test_setup_teardown(no_link_in_the_copy_is_followed, setup, teardown),
        cmocka_unit_test_setup_teardown(a_copy_does_not_fill_the_disk, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
