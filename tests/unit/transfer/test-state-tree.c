/* SPDX-License-Identifier: Apache-2.0 */
/* What "fleetctl clean" deletes. A directory with mode 0777 stands for one that the service's user owns.
 * tests/lab/test_local_state.py has real users, and mounts. */
#include <config.h>

#include <fcntl.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "tests/unit/support/remove-directory.h"
#include "transfer/trees/state_tree.h"

#define RACES 300

/* "a/" is a directory, "a/!" one that all can write to, "a>b" a link, and "a" a file. */
static void make(const char *words)
{
    _cleanup_(strlist_done) struct strlist entries = {0};

    strlist_add_split(&entries, words, ' ');
    for (size_t i = 0; i < entries.count; i++) {
        char *path = entries.items[i], *arrow = strchr(path, '>');
        const bool is_open = str_has_suffix(path, "!");

        path[strcspn(path, "!>")] = '\0';
        if (arrow != NULL)
            assert_int_equal(symlink(arrow + 1, path), 0);
        else if (str_has_suffix(path, "/"))
            assert_true(mkdir(path, is_open ? 0777 : 0755) == 0 || errno == EEXIST);
        else
            assert_int_equal(mknod(path, S_IFREG | 0600, 0), 0);
    }
}

static void assert_all(const char *words, bool exist)
{
    _cleanup_(strlist_done) struct strlist paths = {0};
    struct stat st;

    strlist_add_split(&paths, words, ' ');
    for (size_t i = 0; i < paths.count; i++)
        if ((lstat(paths.items[i], &st) == 0) != exist)
            fail_msg("%s %s", paths.items[i], exist ? "is gone" : "is still there");
}

static char *begin(void)
{
    char *top = xstrdup("/tmp/fleet-state-XXXXXX");

    umask(0);
    assert_int_equal(chdir(mkdtemp(top)), 0);
    make("lib/ other/ other/15/ other/15/main/ other/15/main/data");
    return top;
}

static void end(char *top)
{
    assert_int_equal(chdir("/"), 0);
    assert_int_equal(remove_directory(top), 0);
    free(top);
}

static void only_roots_links_are_followed(void **state)
{
    static const struct {
        const char *tree, *name, *error, *gone, *kept;
    } cases[] = {
        {"lib/pg/! lib/pg/a/! lib/pg/a/b/ lib/pg/a/b/f lib/pg/a/out>../../../other", "pg/a", NULL, "lib/pg/a",
         "lib/pg"},
        {"", "missing/a", NULL, "", ""},
        {"lib/pg/! lib/pg/15>../../other/15", "pg/15/main", "lib/pg/15 is a link", "", "lib/pg/15"},
        {"lib/pg/! lib/pg/main>../../other/15/main", "pg/main", "lib/pg/main is a link", "", "lib/pg/main"},
        {"lib/pg/! lib/pg/closed/ lib/pg/closed/15>../../../other/15", "pg/closed/15/main", "is a link", "",
         ""},
        /* Root's link leads on to another user's. */
        {"disk/! disk/pg>../other lib/pg>../disk/pg", "pg/15", "disk/pg is a link", "", ""},
        {"disk/! disk/a/ lib/pg>../disk/a/../../other", "pg/15", "cannot follow", "", ""},
        {"disk/ disk/f disk/lost+found/ lib/pg>../disk", "pg", NULL, "disk/f", "lib/pg disk/lost+found"},
        {"disk/! disk/a/ disk/a/f lib/pg>../disk", "pg/a", NULL, "disk/a", "lib/pg disk"},
        {"lib/pg>../unmounted", "pg/a", "unmounted", "", "lib/pg"},
        {"lib/pg>pg", "pg", "Too many", "", ""},
        /* DynamicUser=. */
        {"lib/private/ lib/private/a/! lib/private/a/f lib/a>private/a", "a", NULL, "lib/a lib/private/a",
         ""},
        {"lib/private/ lib/private/a/ lib/private/a/b/! lib/a/ lib/a/b>../private/a/b", "a/b", NULL,
         "lib/a/b lib/private/a/b", "lib/a"},
        {"lib/private/ lib/private/pg/! lib/private/pg/15>../../../other/15", "pg/15/main", "is a link", "",
         ""},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        char *top = begin();
        struct err err = {0};

        make(cases[i].tree);
        assert_int_equal(state_tree_delete("lib", cases[i].name, true, NULL) < 0, cases[i].error != NULL);
        assert_all(cases[i].gone, true);
        assert_int_equal(state_tree_delete("lib", cases[i].name, false, &err) < 0, cases[i].error != NULL);
        if (cases[i].error != NULL && strstr(err.text, cases[i].error) == NULL)
            fail_msg("case %zu: %s", i, err.text);
        assert_all(cases[i].gone, false);
        assert_all(cases[i].kept, true);
        assert_all("other/15/main/data", true);
        end(top);
    }
}

/* Another process exchanges a directory and a link all the time: above the state, at it, and within it. */
static void a_link_that_appears_meanwhile_is_not_followed(void **state)
{
    static const char *const names[] = {"pg/15/main", "pg/15", "pg"};
    char *top = begin();
    _cleanup_(freep) char *target = xasprintf("%s/other/15", top);
    const pid_t parent = getpid(), child = fork();

    assert_true(child >= 0);
    while (child == 0 && getppid() == parent)
        renameat2(AT_FDCWD, "lib/pg/15", AT_FDCWD, "lib/pg/link", RENAME_EXCHANGE);
    if (child == 0)
        _exit(0);
    for (unsigned i = 0; i < RACES; i++) {
        make("lib/pg/! lib/pg/15/!");
        assert_true(symlink(target, "lib/pg/link") == 0 || errno == EEXIST);
        state_tree_delete("lib", names[i % ARRAY_SIZE(names)], false, NULL);
    }
    kill(child, SIGKILL);
    waitpid(child, NULL, 0);
    assert_all("other/15/main/data", true);
    end(top);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_roots_links_are_followed),
        cmocka_unit_test(a_link_that_appears_meanwhile_is_not_followed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
