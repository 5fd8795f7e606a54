/* SPDX-License-Identifier: Apache-2.0 */
/* Words that systemd must read back as they were typed, and the names of its options. That systemd does so is
 * tested with a real one (tests/lab/test_run.py). */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "units/exec_line.h"
#include "units/file.h"
#include "units/systemd_option.h"

static void test_quote(void **state)
{
    static const struct {
        const char *word, *quoted;
        bool instance;
    } cases[] = {
        {"plain-1.2/a:b=c,d@e+f", "plain-1.2/a:b=c,d@e+f", false},
        {"", "\"\"", false},
        {"a b", "\"a b\"", false},
        {"'", "\"'\"", false},
        {"\"\\", "\"\\\"\\\\\"", false},
        {"$HOME", "\"$HOME\"", false},
        {"100%", "100%%", false},
        {"%i %n", "\"%%i %%n\"", false},
        {"%i", "%i", true},
        {"%i %n%i", "\"%i %%n%i\"", true},
        {"%", "%%", true},
        {";", "\";\"", false},
        {"\n\t\r\x01", "\"\\n\\t\\x0d\\x01\"", false},
        {"\xc3\xa9", "\"\xc3\xa9\"", false},
        {"\xe4x", "\"\\xe4x\"", false},                 /* No UTF-8. */
        {"\xe2\x80\xae", "\"\\xe2\\x80\\xae\"", false}, /* RIGHT-TO-LEFT OVERRIDE */
        {"\xef\xbf\xbd", "\"\xef\xbf\xbd\"", false},    /* REPLACEMENT CHARACTER */
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *quoted = exec_line_quote(cases[i].word, cases[i].instance);

        assert_string_equal(quoted, cases[i].quoted);
    }
}

/* No word ends the line of the unit file, whatever is in it. */
static void test_every_byte(void **state)
{
    char word[] = "x?\\";
    struct strlist command = {0};

    strlist_add(&command, "/bin/true");
    for (int c = 1; c < 256; c++) {
        word[1] = (char)c;
        strlist_add(&command, word);
    }
    for (size_t i = 0; i < 2; i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = unit_file_new();
        _cleanup_(freep) char *line = NULL;

        assert_int_equal(exec_line_new(&command, i == 1, &line, NULL), 0);
        unit_file_add(file, "Service", "ExecStart", line);
        assert_int_equal(unit_file_check(file, NULL), 0);
    }
    strlist_done(&command);
}

static void test_program(void **state)
{
    static const char *const wrong[] = {"",   "-x",   "@x",    ":x",    "+x",   "!x",
                                        "|x", "/a'b", "/a\"b", "/a\\b", "/a\nb"};
    char *words[] = {(char *)"/usr/bin/my program", (char *)"-v"};
    struct strlist command = {.items = words, .count = 2};
    _cleanup_(freep) char *line = NULL;

    assert_int_equal(exec_line_new(&command, false, &line, NULL), 0);
    assert_string_equal(line, ":\"/usr/bin/my program\" -v");
    for (size_t i = 0; i < ARRAY_SIZE(wrong); i++) {
        struct err err = {0};

        words[0] = (char *)wrong[i];
        assert_int_equal(exec_line_new(&command, false, &line, &err), -EINVAL);
        assert_true(err.text[0] != '\0');
    }
}

static void test_options(void **state)
{
    _cleanup_(freep) char *memory = systemd_option_resembles("MemryMax"),
                          *none = systemd_option_resembles("Qqqqqqqqqq");

    assert_string_equal(systemd_option_section("MemoryMax"), "Service");
    assert_string_equal(systemd_option_section("After"), "Unit");
    assert_string_equal(systemd_option_section("StartLimitBurst"), "Unit");
    assert_string_equal(systemd_option_section("WorkingDirectory"), "Service");
    assert_null(systemd_option_section("Memory"));
    assert_null(systemd_option_section("After AllowIsolate"));
    assert_null(systemd_option_section(""));
    assert_string_equal(memory, "MemoryMax");
    assert_null(none);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_quote),
        cmocka_unit_test(test_every_byte),
        cmocka_unit_test(test_program),
        cmocka_unit_test(test_options),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
