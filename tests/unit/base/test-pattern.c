/* SPDX-License-Identifier: Apache-2.0 */
/* Regular expressions with a limited cost. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/pattern.h"
#include "base/str.h"

static bool matches(const char *pattern, const char *text)
{
    _cleanup_(pattern_freep) struct pattern *p = NULL;
    struct err err = {0};

    if (pattern_new(pattern, &p, &err) < 0)
        fail_msg("%s", err.text);
    return pattern_matches(p, text, strlen(text));
}

static void test_refuses(void **state)
{
    static const char *const bad[] = {"(",           ")",       "a)",
                                      "[",           "[]",      "[a",
                                      "[^]",         "*",       "a|*",
                                      "(+)",         "\\",      "[\\",
                                      "\\1",         "(?=a)",   "(?",
                                      "[b-a]",       "[a-\\d]", "[[:alpha:]]",
                                      "a{2,1}",      "a{1001}", "((((a{99}){99}){99}){99}){99}",
                                      "[\\W]{1000}", "[a-",     "a{1,1001}"};
    _cleanup_(freep) char *tall = xcalloc(1, PATTERN_SIZE_MAX + 2);
    struct pattern *p;

    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        struct err err = {0};

        assert_int_equal(pattern_new(bad[i], &p, &err), -EINVAL);
        assert_true(str_has_prefix(err.text, "\""));
    }
    memset(tall, 'a', PATTERN_SIZE_MAX + 1);
    assert_int_equal(pattern_new(tall, &p, NULL), -EINVAL);
    tall[PATTERN_SIZE_MAX] = '\0';
    assert_true(matches(tall, tall));
}

static void test_matches(void **state)
{
    static const struct {
        const char *pattern, *yes, *no; /* Lists with blanks between the texts. */
    } cases[] = {
        {"err", "err terror ERROR", "er rre"},
        {"Err", "Error", "error ERR"},
        {"^a.c$", "abc aäc a.c ABC", "xabc abcd ac"},
        {"error|fail", "errors failed", "fine"},
        {"^(a|bc|)d$", "ad bcd d", "abcd cd"},
        {"^a*$", "a aaa", "b ab"},
        {"^a+b?$", "a aab", "b abb"},
        {"^(ab)+$", "ab abab", "aba"},
        {"^(a*)*b$", "b aab", "a"},
        {"^((a+)+)+$", "a aaaa", "ab"},
        {"^a{2}$", "aa", "a aaa"},
        {"^a{2,}$", "aa aaaa", "a"},
        {"^a{1,3}$", "a aa aaa", "aaaa"},
        {"^(ab){0,2}c$", "c abc ababc", "abababc"},
        {"^a{0}b{0,}$", "b bb", "a ab"},
        {"^(a{2}|b){2}$", "aaaa baa bb", "ab aaa"},
        {"^x{a}$", "x{a}", "xa"},
        {"^[a-c]+$", "abc CAB", "d"},
        {"^[^a-c]$", "d ü", "a B"},
        {"^[]x-]+$", "]x-", "a"},
        {"^[\\d.]+$", "1.5", "1x"},
        {"^[äö]$", "ä", "ü"},
        {"\\bweb\\b", "web a-web web:1", "webs cobweb"},
        {"\\Bweb", "cobweb", "web"},
        {"^\\w+\\W\\D$", "ab_1-x", "a-1"},
        {"^\\S+$", "x", ""},
        {"a\\.b\\(", "a.b(", "axb("},
        {"(?:a|b)c", "ac", "c"},
        {"a.*?b", "axxb", "ax"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct strlist yes = {0}, no = {0};

        strlist_add_split(&yes, cases[i].yes, ' ');
        strlist_add_split(&no, cases[i].no, ' ');
        for (size_t j = 0; j < yes.count; j++)
            if (!matches(cases[i].pattern, yes.items[j]))
                fail_msg("%s does not match %s", cases[i].pattern, yes.items[j]);
        for (size_t j = 0; j < no.count; j++)
            if (matches(cases[i].pattern, no.items[j]))
                fail_msg("%s matches %s", cases[i].pattern, no.items[j]);
        strlist_done(&yes);
        strlist_done(&no);
    }
    assert_true(matches("", ""));
    assert_true(matches("^\\s$", "\t"));
    assert_true(matches("^.$", "\xe4"));   /* This is no UTF-8. */
    assert_true(matches("^..$", "\xc3x")); /* This character is incomplete. */
}

/* Other libraries take for ever with these patterns. Here each of them ends at once. */
static void test_has_no_bad_cases(void **state)
{
    static const char *const patterns[] = {"(a*)*b",
                                           "(a|a)*b",
                                           "(a|aa)+b",
                                           "(.*)*(.*)*(.*)*x",
                                           "a?a?a?a?a?a?a?a?aaaaaaaab",
                                           "((((((((((a+)+)+)+)+)+)+)+)+)+)+b"};
    char text[4001];

    memset(text, 'a', sizeof text - 1);
    text[sizeof text - 1] = '\0';
    for (size_t i = 0; i < ARRAY_SIZE(patterns); i++)
        assert_false(matches(patterns[i], text));
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_refuses),
        cmocka_unit_test(test_matches),
        cmocka_unit_test(test_has_no_bad_cases),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
