/* SPDX-License-Identifier: Apache-2.0 */
/* After any changes of a tree, an update makes its copy equal, although it skips the entries with known
 * stamps.
 */
#include <config.h>

#include <fcntl.h>
#include <limits.h>
#include <linux/fs.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <sys/xattr.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/times.h"
#include "tests/unit/support/remove-directory.h"
#include "transfer/rounds/freeze.h"
#include "transfer/rounds/roster_copy.h"
#include "transfer/rounds/shadow.h"
#include "transfer/trees/listing.h"
#include "transfer/trees/path_list.h"

#define SEEDS   6u
#define UPDATES 25u
#define CHANGES 12u
#define ROUNDS  20u
#define ROSTER  "./roster"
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

/* The other name of "linked" is outside of the tree. */
static bool describe(const struct scan_entry *entry, void *lines)
{
    _cleanup_(freep) char *path = xasprintf("/proc/self/fd/%d/%s", entry->directory, entry->name),
                          *bytes = NULL;
    char target[PATH_MAX] = "", attribute[PATH_MAX] = "";
    uint64_t sum = 0;
    size_t size = 0;

    if (str_has_prefix(entry->path, "./still/"))
        return true;
    (void)!readlink(path, target, sizeof target - 1);
    (void)lgetxattr(path, "user.a", attribute, sizeof attribute - 1);
    if (S_ISREG(entry->st.st_mode))
        assert_int_equal(file_read(path, SIZE_MAX / 2, &bytes, &size), 0);
    for (size_t i = 0; i < size; i++)
        sum = sum * 31 + (unsigned char)bytes[i];
    strlist_take(lines, xasprintf("%s %o %ld %ld.%ld %zu %lx %s %s", entry->path, entry->st.st_mode,
                                  streq(entry->path, "./linked") ? 1 : (long)entry->st.st_nlink,
                                  (long)entry->st.st_mtim.tv_sec, entry->st.st_mtim.tv_nsec, size,
                                  (unsigned long)sum, target, attribute));
    return true;
}

static char *listing(int directory)
{
    _cleanup_(strlist_done) struct strlist lines = {0};

    assert_int_equal(scan_walk(directory, describe, &lines, NULL), 0);
    strlist_sort(&lines);
    return strlist_join(&lines, "\n");
}

static void assert_equal_trees(int data, int copy)
{
    _cleanup_(freep) char *wanted = listing(data), *found = listing(copy);

    assert_string_equal(found, wanted);
}

static int update(uint64_t until_ms)
{
    _cleanup_(closep) int data = open("data", O_RDONLY | O_CLOEXEC),
                          copy = open("copy", O_RDONLY | O_CLOEXEC);
    _cleanup_(roster_done) struct roster roster = {0};
    int r;

    assert_int_equal(roster_load(&roster, ROSTER, NULL) ?: roster_walk(&roster, data, NULL), 0);
    roster.until_ms = until_ms;
    r = roster_copy(&roster, data, copy, &(bool){false}, &(struct err){0});
    roster_save(&roster, ROSTER);
    if (r == 0)
        assert_equal_trees(data, copy);
    usleep(TICK_US);
    return r;
}

static void copies_are_equal(void **state)
{
    for (unsigned first = 1; first <= SEEDS; first++) {
        seed = first;
        for (unsigned i = 0; i < UPDATES * CHANGES; i++) {
            change();
            if (i % CHANGES == CHANGES - 1)
                assert_int_equal(update(UINT64_MAX), 0);
        }
    }
}

static void holes_stay_and_a_late_update_ends(void **state)
{
    _cleanup_(closep) int fd = open("data/sparse", O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    struct stat st;

    assert_int_equal(pwrite(fd, "x", 1, 8 << 20), 1);
    assert_int_equal(update(UINT64_MAX), 0);
    assert_int_equal(stat("copy/sparse", &st), 0);
    assert_in_range(st.st_blocks, 0, 1000);
    assert_int_equal(pwrite(fd, "y", 1, 0), 1);
    assert_int_equal(update(now_ms()), -ETIME);
}

static void no_link_in_the_copy_is_followed(void **state)
{
    assert_int_equal(mkdir("outside", 0700) ?: mkdir("data/a", 0700) ?: mknod("data/a/file", 0600, 0), 0);
    assert_int_equal(update(UINT64_MAX), 0);
    assert_int_equal(rename("copy/a", "gone") ?: symlink("../outside", "copy/a"), 0);
    assert_int_equal(chmod("data/a/file", 0700), 0);
    assert_int_equal(update(UINT64_MAX), 0);
    assert_int_equal(access("outside/file", F_OK), -1);
}

/* ---- whole updates, while other processes write ---- */

static struct {
    unsigned looks, disturbed_look; /* They count entries. */
    bool overflows;
    pid_t mappers[2];
} race;

static void write_by_brief_link(void)
{
    _cleanup_(freep) char *path = any_path();

    if (link(path, "brief") == 0)
        write_somewhere("brief");
    (void)unlink("brief");
}

/* The sync stands for that of scan_arm(). */
static void write_by_mapping(const char *path, bool stops)
{
    const int fd = open(path, O_RDWR | O_CLOEXEC);
    char *page = mmap(NULL, 1, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);

    close(fd);
    if (stops)
        (void)raise(SIGSTOP);
    ++*page;
    (void)msync(page, 1, MS_SYNC);
    if (stops)
        (void)raise(SIGSTOP);
}

static pid_t start_mapper(const char *path)
{
    const pid_t pid = fork();

    if (pid == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        write_by_mapping(path, true);
        _exit(EXIT_SUCCESS);
    }
    return waitpid(pid, NULL, WUNTRACED);
}

static void overflow_queue(void)
{
    char text[32];
    const unsigned long limit =
        file_read_head("/proc/sys/fs/fanotify/max_queued_events", text, sizeof text) > 0
            ? strtoul(text, NULL, 10)
            : 16384;

    for (unsigned i = 0; i <= limit; i++) {
        _cleanup_(freep) char *name = xasprintf("flood%u", i);

        (void)!link("other-name", name);
        (void)unlink(name);
    }
}

/* Hints leave out the changes of their own process. */
static void disturb(bool overflows)
{
    const unsigned own_seed = below(UINT_MAX);
    pid_t pid;

    usleep(TICK_US);
    pid = fork();
    if (pid != 0) {
        assert_int_equal(waitpid(pid, NULL, 0), pid);
        return;
    }
    seed = own_seed;
    if (overflows)
        overflow_queue();
    for (unsigned i = 0; i < CHANGES; i++)
        change();
    write_by_brief_link();
    if (below(4) == 0)
        write_by_mapping("other-name", false);
    _exit(EXIT_SUCCESS);
}

bool __wrap_scan_is_recent(const struct stat *st, time_t synced_at);
bool __real_scan_arm(int directory, const char *name);
bool __wrap_scan_arm(int directory, const char *name);
int __wrap_freeze_begin(struct freeze *freeze, const struct strlist *units, uint64_t limit_ms,
                        struct err *err);

/* Otherwise every change would be recent, and be copied without a hint. */
bool __wrap_scan_is_recent(const struct stat *st, time_t synced_at)
{
    if (++race.looks == race.disturbed_look)
        disturb(false);
    return false;
}

bool __wrap_scan_arm(int directory, const char *name)
{
    disturb(false);
    return close(openat(directory, name, O_WRONLY | O_CREAT | O_CLOEXEC, 0600)) == 0;
}

int __wrap_freeze_begin(struct freeze *freeze, const struct strlist *units, uint64_t limit_ms,
                        struct err *err)
{
    disturb(race.overflows);
    race.mappers[1] = start_mapper("data/late");
    for (size_t i = 0; i < ARRAY_SIZE(race.mappers); i++) {
        kill(race.mappers[i], SIGCONT);
        waitpid(race.mappers[i], NULL, WUNTRACED);
    }
    race.looks = race.disturbed_look = 0;
    freeze->begin_ms = now_ms();
    return 0;
}

/* The list of changes must suffice to keep a listing of the copy up to date. */
static void check_list(struct shadow *shadow, struct listing *kept)
{
    _cleanup_(listing_done) struct listing whole = {0};
    _cleanup_(strlist_done) struct strlist paths = {0};
    _cleanup_(strbuf_done) struct strbuf bytes = {0};

    assert_int_equal(listing_make(&whole, shadow->copy, NULL), 0);
    if (shadow_list_changes(shadow, &bytes)) {
        assert_true(path_list_parse(bytes.text, bytes.size, &paths) && shadow_verify(shadow));
        assert_int_equal(listing_update(kept, shadow->copy, &paths, NULL), 0);
        assert_int_equal(kept->count, whole.count);
        assert_memory_equal(kept->items, whole.items, whole.count * sizeof *whole.items);
        return;
    }
    listing_done(kept);
    *kept = whole;
    whole.items = NULL;
    shadow->roster.copy_digest = 0;
    assert_int_equal(scan_add_digest(shadow->copy, NULL, "", true, &shadow->roster.copy_digest, NULL), 0);
}

/* Without root, or on another file system, there are no hints, and each pause walks the tree. */
static void shadows_equal_the_frozen_data(void **state)
{
    _cleanup_(closep) int data = open("data", O_RDONLY | O_CLOEXEC),
                          copy = open("copy", O_RDONLY | O_CLOEXEC);
    _cleanup_(listing_done) struct listing kept = {0};
    struct hints *available;
    unsigned hinted = 0;

    if (!__real_scan_arm(copy, "probe")) /* On a tmpfs, a write through mmap may set no ctime. */
        skip();
    available = hints_begin(data);
    seed = strtoull(getenv("SEED") ?: "1", NULL, 10);
    assert_int_equal(file_replace(data, "early", "", 1, 0600) ?: file_replace(data, "late", "", 1, 0600), 0);
    assert_int_equal(file_replace(data, "linked", "", 1, 0600) ?: link("data/linked", "other-name"), 0);
    assert_int_equal(mkdir("data/still", 0700), 0);
    for (unsigned i = 0; i < SHADOW_LARGE_COUNT; i++) {
        _cleanup_(freep) char *path = xasprintf("data/still/%u", i);

        assert_int_equal(mknod(path, 0600, 0), 0);
    }
    for (unsigned i = 1; i <= ROUNDS; i++) {
        struct shadow shadow = {"db", data, copy, .roster_path = ROSTER};
        struct shadow_result result;
        struct err err = {0};

        disturb(false);
        race.looks = 0;
        race.disturbed_look = below(20) + below(2) * SHADOW_LARGE_COUNT;
        race.overflows = i == ROUNDS / 2;
        race.mappers[0] = start_mapper("data/early");
        if (shadows_survey(&shadow, 1, &result.digest, &err) < 0 ||
            shadows_update(&shadow, 1, NULL, INT_MAX, &result, &err) < 0)
            fail_msg("round %u: %s", i, err.text);
        assert_equal_trees(data, copy);
        hinted += race.looks < SHADOW_LARGE_COUNT;
        assert_false(race.overflows && race.looks < SHADOW_LARGE_COUNT);
        check_list(&shadow, &kept);
        roster_save(&shadow.roster, ROSTER);
        roster_done(&shadow.roster);
        for (size_t k = 0; k < ARRAY_SIZE(race.mappers); k++) {
            kill(race.mappers[k], SIGKILL);
            waitpid(race.mappers[k], NULL, 0);
        }
    }
    assert_true(hinted > 0 || available == NULL);
    hints_free(available);
}

/* ---- space ---- */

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
    _cleanup_(closep) int fd = open("data/large", O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    static char chunk[1 << 20];

    if (ioctl(fd, FICLONE, fd) == 0) /* A reflink takes no space. */
        skip();
    assert_int_equal(update(UINT64_MAX), 0);
    memset(chunk, 'x', sizeof chunk);
    for (size_t size = 0; size < DISK_BYTES / 2; size += sizeof chunk)
        assert_int_equal(write(fd, chunk, sizeof chunk), sizeof chunk);
    assert_int_equal(update(UINT64_MAX - 1), -ENOSPC);
    assert_true(free_bytes() > DISK_BYTES / 16);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(copies_are_equal, setup, teardown),
        cmocka_unit_test_setup_teardown(holes_stay_and_a_late_update_ends, setup, teardown),
        cmocka_unit_test_setup_teardown(no_link_in_the_copy_is_followed, setup, teardown),
        cmocka_unit_test_setup_teardown(shadows_equal_the_frozen_data, setup, teardown),
        cmocka_unit_test_setup_teardown(a_copy_does_not_fill_the_disk, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
