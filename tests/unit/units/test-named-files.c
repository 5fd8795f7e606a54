/* SPDX-License-Identifier: Apache-2.0 */
/* Manifests, and which paths below %Y/ a unit file names. */
#include <config.h>

#include <fnmatch.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "units/files/named_paths.h"
#include "units/restart.h"
#include "units/warnings.h"

#define HASH_A "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
#define HASH_B "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

static struct unit_file *service(const char *lines)
{
    _cleanup_(freep) char *text = xasprintf("[Service]\n%s\n", lines);
    struct unit_file *file = NULL;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    return file;
}

static void assert_contains(const char *text, const char *part)
{
    if (strstr(text, part) == NULL)
        fail_msg("\"%s\" lacks \"%s\"", text, part);
}

/* ---- manifests ---- */

static void add(struct manifest *manifest, const char *path, uint64_t size)
{
    manifest_add(manifest, &(struct manifest_entry){.path = (char *)path, .size = size, .hash = HASH_A});
}

/* Stored units name their manifests by the hash of these bytes, so they can never change. */
static void test_the_encoding_is_fixed(void **state)
{
    static const char expected[] = "file small " HASH_A " 3 a b\n\xe9\0"
                                   "program large " HASH_B " 600000 bin/web\0"
                                   "directory conf.d";
    _cleanup_(manifest_done) struct manifest manifest = {0}, again = {0};
    _cleanup_(freep) char *bytes = NULL;
    size_t size;

    manifest_add(&manifest, &(struct manifest_entry){.path = "conf.d", .kind = MANIFEST_DIRECTORY});
    manifest_add(&manifest, &(struct manifest_entry){"bin/web", MANIFEST_PROGRAM, false, 600000, HASH_B});
    add(&manifest, "a b\n\xe9", 3);
    add(&manifest, "a b\n\xe9", 3);
    assert_int_equal(manifest_finish(&manifest, NULL), 0);
    bytes = manifest_encode(&manifest, &size);
    assert_int_equal(size, sizeof expected);
    assert_memory_equal(bytes, expected, size);
    assert_int_equal(manifest_parse(bytes, size, &again, NULL), 0);
    assert_true(manifest_has(&again, "bin") && manifest_has(&again, "conf.d") && !manifest_has(&again, "bi"));
    assert_true(manifest_find(&again, "bin/web")->is_large);
}

static void test_invalid_manifests(void **state)
{
    /* "|" stands for a NUL. */
    static const char *const cases[][2] = {
        {"", "empty"},
        {"directory a", "canonical"},
        {"directory ../a|", "\"..\""},
        {"directory a/../../b|", "\"..\""},
        {"directory /etc|", "absolute"},
        {"directory a/|", "\"//\""},
        {"directory |", "absolute"},
        {"directory b|directory a|", "out of order"},
        {"directory a|directory a|", "twice"},
        {"file small " HASH_A " 1 a|directory a.d|directory a/b|", "below it"},
        {"link small " HASH_A " 1 a|", "malformed"},
        {"file small abc 1 a|", "malformed"},
        {"file small " HASH_A " 01 a|", "canonical"},
        {"file huge " HASH_A " 1 a|", "canonical"},
        {"file small " HASH_A " 524289 a|", "at most 256 small files"},
        {"file large " HASH_A " 8589934593 a|", "the limit is 8G"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *bytes = xstrdup(cases[i][0]);
        struct manifest manifest = {0};
        struct err err = {0};

        for (char *p = bytes; (p = strchr(p, '|')) != NULL;)
            *p++ = '\0';
        assert_true(manifest_parse(bytes, strlen(cases[i][0]), &manifest, &err) < 0);
        assert_contains(err.text, cases[i][1]);
    }
}

static void test_the_smallest_files_are_small(void **state)
{
    _cleanup_(manifest_done) struct manifest by_size = {0}, by_count = {0};
    char path[16];

    add(&by_size, "a", MANIFEST_SMALL_BYTES_MAX);
    add(&by_size, "b", MANIFEST_SMALL_BYTES_MAX - 1);
    add(&by_size, "c", 1);
    assert_int_equal(manifest_finish(&by_size, NULL), 0);
    assert_true(by_size.entries[0].is_large && !by_size.entries[1].is_large && !by_size.entries[2].is_large);
    for (unsigned i = 0; i < MANIFEST_ENTRIES_MAX; i++) {
        snprintf(path, sizeof path, "%04u", i);
        add(&by_count, path, 1);
    }
    assert_int_equal(manifest_finish(&by_count, NULL), 0);
    assert_true(!by_count.entries[255].is_large && by_count.entries[256].is_large);
    add(&by_count, "more", 1);
    assert_int_equal(manifest_finish(&by_count, NULL), -E2BIG);
}

static void test_a_changed_file_restarts_the_unit(void **state)
{
    _cleanup_(unit_file_freep) struct unit_file *before = service("ExecStart=%Y/a"), *after = NULL;
    _cleanup_(freep) char *text = NULL;
    char hash[FILE_HASH_SIZE];
    size_t size;

    manifest_set_in_unit(before, HASH_A);
    text = unit_file_serialize(before, &size);
    assert_string_equal(text, "[Service]\nExecStart=%Y/a\n\n[X-Fleet-Files]\nManifest=" HASH_A "\n");
    assert_true(manifest_of_text(text, size, hash) && streq(hash, HASH_A));
    assert_false(manifest_of_text(text, size - 1, hash));
    assert_int_equal(unit_file_parse(text, size, &after, NULL), 0);
    manifest_set_in_unit(after, HASH_B);
    assert_int_equal(after->count, 2);
    assert_true(unit_needs_restart("a.service", before, after));
}

/* ---- named paths ---- */

static bool exists(const char *path, bool is_pattern, void *data)
{
    static const char *const paths[] = {"a",           "b",     "conf", "conf/x.env", "my file", "it's",
                                        "caf\xc3\xa9", "a:b.c", "50%",  "q\"q",       "$x"};

    for (size_t i = 0; i < ARRAY_SIZE(paths); i++)
        if (is_pattern ? fnmatch(path, paths[i], FNM_PATHNAME) == 0 : streq(path, paths[i]))
            return true;
    return false;
}

static void test_named_paths(void **state)
{
    static const char *const cases[][2] = {
        {"ExecStart=%Y/a -f %Y/b", "a|b"},
        {"ExecStart=-+%Y/a ; +%Y/b", "a|b"},
        {"ExecStart=/bin/x --config=%Y/a -I%Y/conf/", "a|conf"},
        {"ExecStart=/bin/x \\\n  %Y/a \\\n  %Y/b", "a|b"},
        {"ExecStart=/bin/x \"%Y/my file\" '%Y/my file' %Y/my\\sfile %Y/my\\x20file",
         "my file|my file|my file|my file"},
        {"ExecStart=/bin/x \"%Y/it's\" \"%Y/q\\\"q\" %Y/caf\xc3\xa9 %Y/caf\\303\\251",
         "it's|q\"q|caf\xc3\xa9|caf\xc3\xa9"},
        {"ExecStart=/bin/x %Y/50%% %Y/$$x %Y/a:b.c", "50%|$x|a:b.c"},
        {"ExecStart=/bin/sh -c '%Y/a x; cat <%Y/b|wc; . \"%Y/my file\"'", "a|b|my file"},
        {"ExecStart=/bin/sh -c 'echo $$(cat %Y/a) `cat %Y/b` %i'", "a|b"},
        {"ExecStart=/bin/sh -c 'cp -r %Y/conf/. %t'", "conf"},
        {"ExecStart=/usr/sbin/nginx -c \"%Y/my file\"", "my file"},
        {"ExecStart=/bin/java -cp %Y/a:%Y/b -Dlog=file://%Y/./conf//x.env", "a|b|conf/x.env"},
        {"Environment=PATH=%Y/conf:/usr/bin \"RUN=%Y/a -x\" \"OPTS=-f %Y/b -x\"", "conf|a|b"},
        {"EnvironmentFile=%Y/my file", "my file"},
        {"EnvironmentFile=-%Y/a\nEnvironmentFile=-%Y/gone\nConditionPathExists=!%Y/gone", "a"},
        {"EnvironmentFile=%Y/conf/*.env", "conf/*.env"},
        {"BindReadOnlyPaths=%Y/conf:/etc/web \"%Y/my file\":/etc/x:rbind -%Y/gone:/x", "conf|my file"},
        {"LoadCredential=key:%Y/my file\nStandardInput=file:%Y/a\nWorkingDirectory=%Y/conf",
         "my file|a|conf"},
        {"[X-Fleet]\nExecPrepare=%Y/a\nLabels=x=%Y/gone", "a"},
        {"ExecStart=/bin/date +%Y/%m +%Y-%m +%Y /backup/%Y/x %%Y/gone", ""},
        {"X-Note=%Y/gone\n[Unit]\nDescription=%Y/gone", ""},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = service(cases[i][0]);
        _cleanup_(strlist_done) struct strlist found = {0};
        _cleanup_(freep) char *all = NULL;
        struct err err = {0};

        if (named_paths_find(file, exists, NULL, &found, &err) < 0)
            fail_msg("%s: %s", cases[i][0], err.text);
        all = strlist_join(&found, "|");
        assert_string_equal(all, cases[i][1]);
    }
}

static void test_refused_paths(void **state)
{
    static const char *const cases[][2] = {
        {"ExecStart=-%Y/gone -x", "ExecStart= names %Y/gone: no such file"},
        {"ExecStart=/bin/x \"%Y/conf old\"", "names %Y/conf old: no such file"},
        {"ExecStart=/bin/sh -c '%Y/gone -x'", "names %Y/gone: no such file"},
        {"EnvironmentFile=%Y/a b", "names %Y/a b: no such file"},
        {"EnvironmentFile=%Y/*.gone", "no such file"},
        {"AssertPathExists=%Y/gone", "no such file"},
        {"ExecStart=%Y/../a", "\"..\""},
        {"EnvironmentFile=-%Y/conf/../a", "\"..\""},
        {"ExecStart=/bin/x %Y/conf/%i.env", "specifier"},
        {"EnvironmentFile=-%Y/%H", "specifier"},
        {"WorkingDirectory=%Y", "not the whole directory"},
        {"WorkingDirectory=-%Y/", "not the whole directory"},
        {"BindReadOnlyPaths=%Y:/app", "not the whole directory"},
        {"ExecStart=/bin/x --root=%Y/.", "not the whole directory"},
        {"ExecStart=/bin/sh -c 'cd %Y && ./a'", "not the whole directory"},
        {"RootDirectory=%Y/conf", "read-only; use RootImage="},
        {"BindPaths=%Y/conf:/data", "read-only; use BindReadOnlyPaths="},
        {"StandardOutput=append:%Y/a", "read-only"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = service(cases[i][0]);
        _cleanup_(strlist_done) struct strlist found = {0};
        struct err err = {0};

        assert_int_equal(named_paths_find(file, exists, NULL, &found, &err), -EINVAL);
        assert_contains(err.text, cases[i][1]);
    }
}

static void test_warnings(void **state)
{
    static const char *const cases[][2] = {
        {"EnvironmentFile=./x", "ignores EnvironmentFile=./x, because the path is relative: write %Y/NAME"},
        {"EnvironmentFile=-x.env", "relative"},
        {"LoadCredential=x:./x", "ignores LoadCredential=x:./x, because the path is relative: write %Y/NAME"},
        {"EnvironmentFile=%d/x", "before the credentials exist"},
        {"BindReadOnlyPaths=%Y/conf:/etc/web/\nEnvironmentFile=/etc/web/x", "not in the unit's bind mount"},
        {"ExecStart=/bin/date +%Y-%%m", "write %%Y"},
        {"LoadCredential=a=b", "write a colon"},
        {"ExecStart=%y/bin/web", "%y in ExecStart= is the unit file itself"},
        {"ExecStart=/bin/date +%%y/%%m\nLoadCredential=a:/etc/a=b", NULL},
        {"BindReadOnlyPaths=%Y/conf:/etc/web\nEnvironmentFile=/etc/web.env", NULL},
        {"EnvironmentFile=-%Y/x\nEnvironmentFile=\nLoadCredential=x:db\nLoadCredentialEncrypted=y:%Y/y",
         NULL},
        {"LoadCredential=y:%Y/y", "is no secret"},
        {"ExecStart=/bin/date +%%Y\n[X-Fleet-Files]\nManifest=" HASH_A, NULL},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = service(cases[i][0]);
        _cleanup_(unit_warnings_done) struct unit_warnings warnings = {0};
        _cleanup_(freep) char *text = NULL;

        unit_warnings_find(file, "a.service", &warnings);
        assert_int_equal(warnings.count, cases[i][1] != NULL);
        if (cases[i][1] == NULL)
            continue;
        text = unit_warning_text(&warnings.items[0]);
        assert_contains(text, cases[i][1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_encoding_is_fixed),
        cmocka_unit_test(test_invalid_manifests),
        cmocka_unit_test(test_the_smallest_files_are_small),
        cmocka_unit_test(test_a_changed_file_restarts_the_unit),
        cmocka_unit_test(test_named_paths),
        cmocka_unit_test(test_refused_paths),
        cmocka_unit_test(test_warnings),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
