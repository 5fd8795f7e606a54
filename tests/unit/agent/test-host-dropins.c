/* SPDX-License-Identifier: Apache-2.0 */
/* Which of a host's drop-ins count for a unit, and in which order (systemd.unit(5)). */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "fleetd/agent/files/host_dropins.h"
#include "tests/unit/support/remove-directory.h"

static int set_up(void **state)
{
    *state = xstrdup("/tmp/fleet-dropins-XXXXXX");
    return chdir(mkdtemp(*state)) || mkdir("etc", 0700) || mkdir("usr", 0700);
}

static int tear_down(void **state)
{
    _cleanup_(freep) char *top = *state;

    return chdir("/") || remove_directory(top);
}

static void put(const char *folder, const char *name, const char *text)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", folder, name);
    _cleanup_(fclosep) FILE *file = NULL;

    mkdir(folder, 0700);
    file = fopen(path, "we");
    assert_non_null(file);
    fputs(text, file);
}

/* The file's only value is its directory. */
static void mark(const char *folder, const char *name)
{
    _cleanup_(freep) char *text = xasprintf("[Service]\nFrom=%s\n", folder);

    put(folder, name, text);
}

/* 'expected' is the values, or the error. */
static void assert_read(const char *unit, const char *loaded, const char *expected)
{
    _cleanup_(strlist_done) struct strlist directories = {0}, paths = {0}, values = {0}, none = {0};
    _cleanup_(host_dropins_done) struct host_dropins dropins = {0};
    _cleanup_(freep) char *text = NULL;
    struct err err = {0};
    int r;

    strlist_add_split(&directories, "etc usr missing", ' ');
    strlist_add_split(&paths, loaded, ' ');
    r = host_dropins_read(&(struct dropin_search){&directories, unit, &none, &paths}, &dropins, &err);
    for (size_t i = 0; i < dropins.options->count; i++)
        strlist_add(&values, dropins.options->options[i].value);
    text = strlist_join(&values, ",");
    assert_string_equal(r < 0 ? err.text : text, expected);
}

static void names_templates_prefixes_and_aliases_count(void **state)
{
    mark("usr/a-b@1.service.d", "7.conf");
    mark("etc/a-b@.service.d", "6.conf");
    mark("etc/a-.service.d", "5.conf");
    mark("etc/a-@1.service.d", "4.conf");
    mark("etc/a-@.service.d", "3.conf");
    mark("etc/service.d", "2.conf");
    mark("etc/alias@1.service.d", "1.conf");
    assert_int_equal(symlink("/run/a-b@.service", "etc/alias@.service"), 0);
    mark("etc/a-b@2.service.d", "8.conf");
    mark("etc/a-b@1.service.d", "9.conf.old");
    assert_read("a-b@1.service", "",
                "etc/alias@1.service.d,etc/service.d,etc/a-@.service.d,etc/a-@1.service.d,etc/a-.service.d,"
                "etc/a-b@.service.d,usr/a-b@1.service.d");
    assert_read("a-c.service", "", "etc/service.d,etc/a-.service.d");
    assert_read("a-c.socket", "", "");
}

static void a_file_hides_later_ones_of_its_name(void **state)
{
    mark("usr/a-b.service.d", "1.conf");
    mark("etc/a-.service.d", "1.conf");
    mark("etc/service.d", "2.conf");
    mark("usr/a-b.service.d", "2.conf");
    mark("usr/a-b.service.d", "3.conf");
    assert_int_equal(symlink("/dev/null", "etc/a-.service.d/3.conf"), 0);
    assert_read("a-b.service", "usr/a-b.service.d/3.conf", "etc/a-.service.d,usr/a-b.service.d");
}

static void systemd_names_further_files(void **state)
{
    mark("elsewhere", "1.conf");
    assert_read("a.service", "elsewhere/1.conf elsewhere/deleted.conf", "elsewhere");
}

static void the_syntax_is_systemds(void **state)
{
    put("etc/a.service.d", "1.conf",
        "\xef\xbb\xbf[Service]\r\n # comment \\\nUser = a\rnonsense\nA=b\\\r\n; "
        "comment\nc\nB=\nC=d\\\\\nD=e\\");
    put("etc/a.service.d", "50-fleet.conf", "# Made by fleetd.\n[Service]\nEnvironment=FLEET_TOKEN=1\n");
    assert_read("a.service", "", "a,b c,,d\\\\ ,e");
}

static void a_link_to_a_hidden_place_is_an_error(void **state)
{
    mark("etc/a.service.d", "1.conf");
    assert_int_equal(symlink("hidden", "etc/a.service.d/2.conf"), 0);
    assert_read("a.service", "", "cannot read etc/a.service.d/2.conf: No such file or directory");
    assert_int_equal(symlink("hidden", "etc/b.service.d"), 0);
    assert_read("b.service", "", "cannot read etc/b.service.d: No such file or directory");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(names_templates_prefixes_and_aliases_count, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_file_hides_later_ones_of_its_name, set_up, tear_down),
        cmocka_unit_test_setup_teardown(systemd_names_further_files, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_syntax_is_systemds, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_link_to_a_hidden_place_is_an_error, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
