/* SPDX-License-Identifier: Apache-2.0 */
/* Unit files as they lie on disks: what is stored of them is to systemd what the file itself is. What systemd
 * makes of each was seen with `systemd-analyze verify`. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/str.h"
#include "units/reading.h"

#define TEXT(s) (s), sizeof(s) - 1

/* Files that the first fleet's grammar takes as systemd does have the text, and the hash, that they always
 * had. */
static void test_same_text_as_ever(void **state)
{
    static const char *const files[] = {
        "",
        "[Unit]\nA = a  b \n\n[Service]\nExecStart=/bin/sh -c 'x \\\n  y'\n[Unit]\nAfter=b.service\n",
        "[Service]\r\nExecStart=/bin/true\r\nUser=nobody\r\n",
        /* Commented-out commands, whole and in part. */
        "[Service]\n#ExecStart=/bin/old \\\n#  --a \\\n#  --b\nExecStart=/bin/true\n",
        "[Service]\n#ExecStart=/bin/old \\\n  --a=1 \\\n  --b\nExecStart=/bin/true\n",
        "[Service]\n# a \\\n\nExecStart=/bin/true\n",
        /* A comment that the first fleet took for part of the value, and systemd leaves out of its text. */
        "[Service]\nExecStart=/bin/true \\\n# b\\\n  --c \\\n;d\nUser=nobody\n",
        "[Service]\nExecStart=/bin/true \\\n# b\n  --c=d\nUser=nobody\n",
        /* Nothing follows that the backslash could take in. */
        "[Service]\nUser=nobody\nExecStart=/bin/true a \\ \n",
        "[Service]\nExecStart=/bin/true a \\ \n\n[X-Fleet]\nGlobal=yes\n",
        "[Service]\nExecStart=/bin/true a\\\\\nUser=nobody\n",
        "[Service]\nUser=nobody\nExecStart=/bin/true \\\n",
        "My service\n\n[Service]\nExecStart=/bin/true\n",
        "\xef\xbb\xbf[Service]\nExecStart=/bin/true\n",
    };

    for (size_t i = 0; i < ARRAY_SIZE(files); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = NULL, *parsed = NULL;
        _cleanup_(freep) char *text = NULL, *expected = NULL;
        struct unit_warnings notes = {0};
        struct err err = {0};

        assert_int_equal(unit_file_parse(files[i], strlen(files[i]), &parsed, NULL), 0);
        if (unit_file_read(files[i], strlen(files[i]), &file, &notes, &err) != 0)
            fail_msg("%s\n%s", files[i], err.text);
        text = unit_file_serialize(file, NULL);
        expected = unit_file_serialize(parsed, NULL);
        assert_string_equal(text, expected);
        assert_int_equal(notes.count, 0);
    }
}

static void test_as_systemd_reads_it(void **state)
{
    static const struct {
        const char *file, *stored, *note;
    } table[] = {
        /* The first fleet dropped User=, and the service ran as root. */
        {"[Service]\n#ExecStart=/bin/old \\\nUser=nobody\nExecStart=/bin/true\n",
         "[Service]\nUser=nobody\nExecStart=/bin/true\n",
         "line 2: this comment ends in a backslash, but line 3, User=, counts: remove the backslash: other "
         "programs may skip that line"},
        {"[Service]\nExecStart=/bin/true\n# x \\\n[X-Fleet]\nGlobal=yes\n",
         "[Service]\nExecStart=/bin/true\n\n[X-Fleet]\nGlobal=yes\n", NULL},
        /* The example of systemd.syntax(7), which was refused. */
        {"[Section C]\nKeyThree=value 3\\\n# this line is ignored\n; this line is ignored too\n"
         "       value 3 continued\n",
         "[Section C]\nKeyThree=value 3\\\n       value 3 continued\n", NULL},
        {"[Service]\r\nExecStart=/bin/true \\\r\n  --a\r\nUser=nobody\r\n",
         "[Service]\nExecStart=/bin/true \\\n  --a\nUser=nobody\n", NULL},
        {"[Service]\rExecStart=/bin/true\rUser=nobody\r", "[Service]\nExecStart=/bin/true\nUser=nobody\n",
         NULL},
        {"[Service]\r\nExecStart=/bin/true \\\r\n\r\nUser=nobody\r\n",
         "[Service]\nExecStart=/bin/true\nUser=nobody\n", NULL},
        /* Two backslashes join nothing, so the sections behind them count. */
        {"[Service]\nExecStart=/bin/true a\\\\\n[X-Fleet]\nGlobal=yes\n",
         "[Service]\nExecStart=/bin/true a\\\\\n\n[X-Fleet]\nGlobal=yes\n", NULL},
        {"[Service]\nExecStart=/bin/true a\\\\\n[Install]\nWantedBy=a.target\n",
         "[Service]\nExecStart=/bin/true a\\\\\n\n[Install]\nWantedBy=a.target\n", NULL},
        /* Nobody reads the first option. */
        {"# Mine: a=b\nUser = nobody\n[Service]\nExecStart=/bin/true\n", "[Service]\nExecStart=/bin/true\n",
         "line 2: User= is before the first section and is ignored: put it below the header of its "
         "section, such as [Service]"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = NULL;
        _cleanup_(freep) char *text = NULL, *note = NULL;
        struct unit_warnings notes = {0};
        struct err err = {0};

        if (unit_file_read(table[i].file, strlen(table[i].file), &file, &notes, &err) != 0)
            fail_msg("%s\n%s", table[i].file, err.text);
        text = unit_file_serialize(file, NULL);
        assert_string_equal(text, table[i].stored);
        assert_int_equal(unit_file_check(file, NULL), 0);
        assert_int_equal(notes.count, table[i].note != NULL);
        if (notes.count > 0) {
            note = unit_warning_text(&notes.items[0]);
            assert_string_equal(note, table[i].note);
        }
        unit_warnings_done(&notes);
    }
}

static void test_refuses(void **state)
{
    static const struct {
        const char *text;
        size_t size;
        const char *why;
    } table[] = {
        /* In the cluster, User= would be an argument, and the service would run as root. */
        {TEXT("[Service]\nExecStart=/bin/echo hi \\ \nUser=nobody\n"),
         "line 2: ExecStart= ends in a backslash with a space after it, which does not join line 3, User=: "
         "remove the space to join them, or the backslash"},
        {TEXT("[Service]\nExecStart=/bin/echo hi \\ \n  there\n"),
         "line 3: unexpected newline encountered while parsing option name: the option before it ends in a "
         "backslash with a space after it, which does not join the lines; remove the space"},
        {TEXT("[Service]\n\nExecStart\n"),
         "line 3: unexpected newline encountered while parsing option name"},
        /* The line at fault, not the comment between joined lines before it. */
        {TEXT("[Service]\nExecStart=/bin/true \\\n# b\n  c\nUser\n"),
         "line 5: unexpected newline encountered while parsing option name"},
        {TEXT("[Service] # mine\nExecStart=/bin/true\n"),
         "line 1: there is text after the section's \"]\" (a comment needs a line of its own)"},
        {TEXT("[Service\nExecStart=/bin/true\n"), "line 1: unable to find end of section"},
        {TEXT("\xff\xfe[\0S\0"), "it is encoded in UTF-16: save it as UTF-8"},
        {TEXT("\0[\0S"), "it is encoded in UTF-16: save it as UTF-8"},
        {TEXT("[\0S\0"), "it is encoded in UTF-16: save it as UTF-8"},
        {TEXT("[Service]\nUser=a\0b\n"), "line 2: NUL byte in value"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
        struct unit_warnings notes = {0};
        struct unit_file *file = NULL;
        struct err err = {0};

        assert_int_equal(unit_file_read(table[i].text, table[i].size, &file, &notes, &err), -EINVAL);
        assert_string_equal(err.text, table[i].why);
        assert_null(file);
        assert_int_equal(notes.count, 0);
    }
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_same_text_as_ever),
        cmocka_unit_test(test_as_systemd_reads_it),
        cmocka_unit_test(test_refuses),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
