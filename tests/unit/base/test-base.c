/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "base/err.h"
#include "base/file.h"
#include "base/hostname.h"
#include "base/log.h"
#include "base/name_index.h"
#include "base/origin.h"
#include "base/shared_texts.h"
#include "base/str.h"
#include "base/times.h"
#include "base/utf8.h"

static void test_duration_refuses(void **state)
{
    static const char *const bad[] = {"",   " ",    "x",    "s",     ".",         "-1s",
                                      "1x", "1s2y", "0x10", "1..5s", "999999999h"};
    uint64_t ms = 7;
    struct err err;

    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        err.text[0] = '\0';
        assert_true(duration_parse(bad[i], &ms, &err) < 0);
        assert_int_equal(ms, 7);
        assert_true(err.text[0] != '\0');
    }
}

static void test_duration_values(void **state)
{
    static const struct {
        const char *text;
        uint64_t ms;
    } good[] = {
        {"30s", 30000}, {"1m", 60000},       {"1.5h", 5400000},  {"300ms", 300}, {"1m30s", 90000},
        {"10", 10000},  {"1min 30s", 90000}, {" 2 h ", 7200000}, {"0", 0},       {"0.25s", 250},
    };

    for (size_t i = 0; i < ARRAY_SIZE(good); i++) {
        uint64_t ms;

        assert_int_equal(duration_parse(good[i].text, &ms, NULL), 0);
        assert_int_equal(ms, good[i].ms);
    }
}

static void test_duration_format(void **state)
{
    static const struct {
        uint64_t ms;
        const char *text;
    } cases[] = {
        {0, "0"},          {1, "1ms"},
        {1000, "1s"},      {90500, "1min 30s 500ms"},
        {600000, "10min"}, {5400000, "1h 30min"},
        {86400000, "1d"},  {8 * 86400000ull + 1, "8d 1ms"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *text = duration_format(cases[i].ms);
        uint64_t ms;

        assert_string_equal(text, cases[i].text);
        assert_int_equal(duration_parse(text, &ms, NULL), 0);
        assert_int_equal(ms, cases[i].ms);
    }
}

static void test_err_prefix_keeps_the_cause(void **state)
{
    struct err err = {0};
    char longtext[2 * ERR_TEXT_MAX];

    assert_int_equal(err_set(&err, 0, "an errno that was never set"), -EIO);
    assert_int_equal(err_set(&err, -EINVAL, "no %s", "sense"), -EINVAL);
    assert_int_equal(err_prefix(&err, -EINVAL, "line %d", 7), -EINVAL);
    assert_string_equal(err.text, "line 7: no sense");

    err = (struct err){0};
    err_prefix(&err, -ENOENT, "f");
    assert_string_equal(err.text, "f: No such file or directory");

    memset(longtext, 'x', sizeof longtext - 1);
    longtext[sizeof longtext - 1] = '\0';
    err_set(&err, -EINVAL, "refused: %s", "a\nMAINPID=1");
    assert_string_equal(err.text, "refused: a MAINPID=1");
    err_set(&err, -E2BIG, "%s", longtext);
    assert_int_equal(strlen(err.text), ERR_TEXT_MAX - 1);
    assert_true(str_has_suffix(err.text, "..."));
}

/* Text that a terminal, systemd (sd_notify(3)) or a reader would not treat as plain text. */
static void test_plain_text(void **state)
{
    static const struct {
        const char *text, *plain;
    } cases[] = {
        {"", ""},
        {"Z\u00fcrich \u20ac \U0001f600", "Z\u00fcrich \u20ac \U0001f600"},
        {"a\nMAINPID=1\r\tb", "a MAINPID=1  b"},
        {"\x1b[31m\x7f", " [31m "},
        {"\xc2\x9b\x33\x31m\xc2\x85", " 31m "}, /* C1 */
        /* A C1 character as a single byte, and an incomplete character. */
        {"a\u2028b\u202ec\u2066d", "a b c d"},
        {"\x9b\xc2", "??"},
        {"\xc0\x8a\xed\xa0\x80", "?????"}, /* A newline in two bytes, a surrogate. */
        {"\ufffd", "\ufffd"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *plain = utf8_plain(cases[i].text, SIZE_MAX);

        assert_string_equal(plain, cases[i].plain);
    }
}

static void test_plain_text_is_cut_between_characters(void **state)
{
    static const char *const cut[] = {"...", "\u00fc...", "\u00fc...", "\u00fc\u00fc...",
                                      "\u00fc\u00fc\u00fc\u00fc"};

    for (size_t i = 0; i < ARRAY_SIZE(cut); i++) {
        _cleanup_(freep) char *plain = utf8_plain("\u00fc\u00fc\u00fc\u00fc", 4 + i);

        assert_string_equal(plain, cut[i]);
    }
}

/* journalctl's rule. A stricter one would hide a unit's own output. */
static void test_what_a_journal_prints(void **state)
{
    static const char *const good[] = {"", "a\tb\nc", "\u202e\u00fc"}, *const bad[] = {"\x1b", "\r",
                                                                                       "\xc2\x9b", "\xff"};

    for (size_t i = 0; i < ARRAY_SIZE(good); i++)
        assert_true(utf8_is_printable(good[i], strlen(good[i])));
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        assert_false(utf8_is_printable(bad[i], strlen(bad[i])));
    assert_false(utf8_is_printable("a\0b", 3));
}

static void test_hostnames(void **state)
{
    static const struct {
        const char *said, *is;
    } cases[] = {
        /* These names stay as they are. */
        {"node1", "node1"},
        {"My_Host.example.org", "My_Host.example.org"},
        /* The kernel's default becomes a valid name. */
        {"host-", "host-"},
        {"fqdn.example.", "fqdn.example."},
        {"(none)", "none"},
        /* No real host has these names. */
        {"my host", "my-host"},
        {"b\u00fcro", "b-ro"},
        {"$(reboot)", "reboot"},
        {"a\nMAINPID=1", "a-MAINPID-1"},
        {"--force", "force"},
        {"\x1b\xff", ""},
        {"", ""},
    };
    char longname[600];

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *name = strdup(cases[i].said);

        hostname_clean(name);
        assert_string_equal(name, cases[i].is);
        assert_int_equal(hostname_or_address(cases[i].said), streq(cases[i].said, name) && name[0] != '\0');
    }
    memset(longname, 'x', sizeof longname);
    longname[sizeof longname - 1] = '\0';
    hostname_clean(longname);
    assert_int_equal(strlen(longname), HOSTNAME_BYTES_MAX);
    assert_true(hostname_or_address("10.0.0.1") && hostname_or_address("fd00::1") &&
                hostname_or_address("::1"));
    assert_false(hostname_or_address("root@10.0.0.1") || hostname_or_address("fe80::1;x"));
}

static void test_machine_names(void **state)
{
    static const char *const cases[][2] = {
        {"node1", "node1.machine"}, {"VPS1.provider.example", "vps1.machine"}, {"", "none"}};

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *name = hostname_machine_name(cases[i][0]);

        assert_string_equal(name ?: "none", cases[i][1]);
    }
}

static struct strlist logged;

static void catch_log(int priority, const char *message, const char *const *fields)
{
    strlist_add(&logged, message);
    for (size_t i = 0; fields != NULL && fields[i] != NULL; i++)
        strlist_add(&logged, fields[i]);
}

static void test_str_distance(void **state)
{
    static const struct {
        const char *a, *b;
        unsigned distance;
    } rows[] = {
        {"", "", 0},         {"", "abc", 3},           {"start", "start", 0},          {"statr", "start", 1},
        {"stop", "step", 1}, {"satus", "status", 1},   {"list-units", "ListUnits", 0}, {"ca", "abc", 3},
        {"cat", "act", 1},   {"kitten", "sitting", 3},
    };
    static char endless[3 * STR_DISTANCE_MAX];

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        assert_int_equal(str_distance(rows[i].a, rows[i].b), rows[i].distance);
        assert_int_equal(str_distance(rows[i].b, rows[i].a), rows[i].distance);
    }
    memset(endless, 'x', sizeof endless - 1);
    assert_int_equal(str_distance(endless, ""), STR_DISTANCE_MAX);
}

/* A quoted text may come from another host. It must be a single short line in the journal. */
static void test_log_is_plain_and_short(void **state)
{
    static char endless[1 << 20];

    memset(endless, 'x', sizeof endless - 1);
    log_set_sink(catch_log);
    log_message(LOG_INFO, log_fields("A=\nB=1", endless), "a\n<0>b%s", endless);
    log_set_sink(NULL);
    assert_int_equal(logged.count, 3);
    assert_true(str_has_prefix(logged.items[0], "a <0>bxxx") && str_has_suffix(logged.items[0], "x..."));
    assert_string_equal(logged.items[1], "A= B=1");
    for (size_t i = 0; i < logged.count; i++)
        assert_in_range(strlen(logged.items[i]), 1, LOG_TEXT_MAX);
    strlist_done(&logged);
}

static void test_strlist_split(void **state)
{
    struct strlist l = {0};

    strlist_add_split(&l, " b, a ,,c", ',');
    assert_int_equal(l.count, 3);
    assert_string_equal(l.items[0], "b");
    strlist_sort(&l);
    assert_string_equal(l.items[0], "a");
    assert_true(strlist_has(&l, "c"));
    assert_false(strlist_has(&l, ""));
    strlist_done(&l);
}

static void test_strlist_subsets(void **state)
{
    _cleanup_(strlist_done) struct strlist abc = {0}, cab = {0}, ab = {0}, abd = {0}, none = {0};

    strlist_add_split(&abc, "a b c", ' ');
    strlist_add_split(&cab, "c a b", ' ');
    strlist_add_split(&ab, "a b", ' ');
    strlist_add_split(&abd, "a b d", ' ');
    assert_true(strlist_has_all(&abc, &ab) && strlist_has_all(&abc, &none));
    assert_false(strlist_has_all(&ab, &abc) || strlist_has_all(&abc, &abd));
    assert_true(strlist_has_same(&abc, &cab) && strlist_has_same(&none, &none));
    assert_false(strlist_has_same(&ab, &abc) || strlist_has_same(&abc, &ab) || strlist_has_same(&abc, &abd));
}

static void test_strlist_copy(void **state)
{
    struct strlist from = {0}, to = {0};

    strlist_add_split(&from, "a,b", ',');
    strlist_add(&to, "before");
    strlist_copy(&to, &from);
    strlist_done(&from);
    assert_int_equal(to.count, 2);
    assert_string_equal(to.items[0], "a");
    assert_string_equal(to.items[1], "b");
    strlist_copy(&to, &from);
    assert_int_equal(to.count, 0);
    strlist_done(&to);
}

static void test_strlist_remove(void **state)
{
    struct strlist l = {0};

    strlist_remove(&l, "a");
    strlist_add_split(&l, "a,b,a,c", ',');
    strlist_remove(&l, "a");
    assert_int_equal(l.count, 2);
    assert_string_equal(l.items[0], "b");
    assert_string_equal(l.items[1], "c");
    strlist_remove(&l, "x");
    assert_int_equal(l.count, 2);
    strlist_done(&l);
}

static void assert_content(int directory, const char *name, const char *content)
{
    _cleanup_(closep) int fd = openat(directory, name, O_RDONLY | O_CLOEXEC);
    char bytes[64] = "";

    assert_true(fd >= 0);
    assert_int_equal(read(fd, bytes, sizeof bytes), strlen(content));
    assert_memory_equal(bytes, content, strlen(content));
}

static void test_file_replace(void **state)
{
    char path[] = "/tmp/fleet-test-base.XXXXXX";
    _cleanup_(closep) int directory = -1;
    struct stat st;
    mode_t mask;

    assert_non_null(mkdtemp(path));
    directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    assert_true(directory >= 0);
    assert_int_equal(file_replace(directory, "f", "a longer one", 12, 0600), 0);
    assert_content(directory, "f", "a longer one");
    assert_int_equal(fstatat(directory, "f", &st, 0), 0);
    assert_int_equal(st.st_mode & 0777, 0600);
    mask = umask(0077);
    assert_int_equal(file_replace(directory, "f", "short", 5, 0644), 0);
    umask(mask);
    assert_content(directory, "f", "short");
    assert_int_equal(fstatat(directory, "f", &st, 0), 0);
    assert_int_equal(st.st_mode & 0777, 0644);

    /* If it fails, the old file stays, and no new file is left behind. */
    assert_int_equal(mkdirat(directory, "d", 0700), 0);
    assert_int_equal(file_replace(directory, "d", "x", 1, 0600), -EISDIR);
    assert_int_equal(unlinkat(directory, "d", AT_REMOVEDIR), 0);
    /* The same if somebody has put a link in its place. */
    assert_int_equal(symlinkat("f", directory, "f.new"), 0);
    assert_int_equal(file_replace(directory, "f", "evil", 4, 0600), -ELOOP);
    assert_content(directory, "f", "short");

    assert_int_equal(unlinkat(directory, "f", 0), 0);
    assert_int_equal(rmdir(path), 0);
}

static struct origin origin(const char *text)
{
    struct sockaddr_in6 in6 = {.sin6_family = AF_INET6};
    struct sockaddr_in in = {.sin_family = AF_INET};

    if (inet_pton(AF_INET, text, &in.sin_addr) == 1)
        return origin_of((const struct sockaddr *)&in);
    assert_int_equal(inet_pton(AF_INET6, text, &in6.sin6_addr), 1);
    return origin_of((const struct sockaddr *)&in6);
}

static void test_origin(void **state)
{
    static const struct {
        const char *a, *b;
        bool same_network, same_address;
    } pairs[] = {
        {"10.0.0.1", "10.0.0.1", true, true},        {"10.0.0.1", "10.0.0.2", false, false},
        {"10.0.0.1", "::ffff:10.0.0.1", true, true}, {"10.0.0.1", "a00:1::", false, false},
        {"fd77::1", "fd77::1", true, true},          {"fd77::1", "fd77::2", true, false},
        {"fd77:0:0:1::1", "fd77::1", false, false},  {"0.0.0.0", "::", false, false},
        {"fd77::1:0:0:1", "fd77::1", true, false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(pairs); i++) {
        struct origin a = origin(pairs[i].a), b = origin(pairs[i].b);

        assert_int_equal(origin_same_network(&a, &b), pairs[i].same_network);
        assert_int_equal(origin_same_network(&b, &a), pairs[i].same_network);
        assert_int_equal(origin_same_address(&a, &b), pairs[i].same_address);
    }
}

static void test_origin_of_crowd(void **state)
{
    static const struct {
        const char *what, *from[8];
        size_t goes;
    } crowds[] = {
        {"one", {"10.0.0.1"}, 0},
        {"all different: the oldest", {"10.0.0.1", "10.0.0.2", "fd77::1"}, 0},
        {"the address that comes often", {"10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.2"}, 1},
        {"as many of two: the oldest", {"10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.3", "10.0.0.2"}, 1},
        {"another address each time, but one network",
         {"10.0.0.1", "fd78::1", "10.0.0.1", "fd77::1", "fd77::2", "fd77::3"},
         3},
        {"in a network that others are of: who comes often",
         {"10.0.0.1", "fd77::1", "fd77::2", "fd77::3", "fd77::2", "10.0.0.1"},
         2},
        {"one from elsewhere is never older than that", {"fd78::1", "fd77::1", "fd77::2"}, 1},
    };

    for (size_t i = 0; i < ARRAY_SIZE(crowds); i++) {
        struct origin origins[8];
        size_t count = 0, goes;

        for (; count < ARRAY_SIZE(origins) && crowds[i].from[count] != NULL; count++)
            origins[count] = origin(crowds[i].from[count]);
        goes = origin_of_crowd(origins, count);
        if (goes != crowds[i].goes)
            fail_msg("%s: %zu instead of %zu", crowds[i].what, goes, crowds[i].goes);
    }
}

/* A table grows in one turn of the loop, and reading each name would stall it. Here the names are unreadable.
 */
static void test_an_index_grows_without_reading_its_names(void **state)
{
    enum { OLD = 1000, COUNT = 8000, SIZE = 32 };
    static char added[COUNT][SIZE];
    char(*old)[SIZE] =
        mmap(NULL, OLD * sizeof *old, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    struct name_index index = {0};

    for (unsigned i = 0; i < COUNT; i++) {
        char *name = i < OLD ? old[i] : added[i];

        if (i == OLD)
            assert_int_equal(mprotect(old, OLD * sizeof *old, PROT_NONE), 0);
        snprintf(name, SIZE, "app@%u.service", i);
        name_index_set(&index, name, i);
    }
    assert_int_equal(mprotect(old, OLD * sizeof *old, PROT_READ), 0);
    assert_int_equal(name_index_get(&index, "app@1.service"), 1);
    name_index_done(&index);
    munmap(old, OLD * sizeof *old);
}

/* Small tables are often full, and their runs of slots often wrap around. */
static void test_an_index_equals_an_array(void **state)
{
    for (unsigned size = 1, seed = 1; size <= 64; size++) {
        char names[64][2][16];
        uint32_t numbers[64];
        struct name_index index = {0};

        for (unsigned i = 0; i < size; i++) {
            snprintf(names[i][0], sizeof names[i][0], "%u@%u", size, i);
            memcpy(names[i][1], names[i][0], sizeof names[i][0]);
            numbers[i] = NAME_INDEX_NONE;
        }
        for (unsigned step = 0; step < 500; step++) {
            const unsigned chosen = (unsigned)rand_r(&seed) % size;
            unsigned count = 0;

            numbers[chosen] =
                numbers[chosen] != NAME_INDEX_NONE && rand_r(&seed) % 2 ? NAME_INDEX_NONE : step;
            if (numbers[chosen] == NAME_INDEX_NONE)
                name_index_remove(&index, names[chosen][step % 2]);
            else
                name_index_set(&index, names[chosen][step % 2], step);
            for (unsigned i = 0; i < size; i++) {
                assert_int_equal(name_index_get(&index, names[i][0]), numbers[i]);
                count += numbers[i] != NAME_INDEX_NONE;
            }
            assert_int_equal(index.count, count);
            assert_int_equal(index.slots == NULL, count == 0);
        }
        name_index_done(&index);
    }
}

/* Names differ in few bytes, at any place. A table takes the lowest bits of the hash. */
static void test_similar_names_get_different_buckets(void **state)
{
    for (int before = 0; before < 18; before++)
        for (int behind = 0; behind < 10; behind += 3) {
            uint8_t buckets[1024] = {0};

            for (unsigned i = 0; i < ARRAY_SIZE(buckets); i++) {
                char name[32];

                snprintf(name, sizeof name, "%.*s%u%.*s", before, "an-application-of@", i, behind,
                         ".service.x");
                assert_in_range(++buckets[name_hash(name) % ARRAY_SIZE(buckets)], 1, 10);
            }
        }
}

/* There are more texts than slots, so unequal ones meet in a slot. */
static void test_only_equal_texts_are_shared(void **state)
{
    const char *a[] = {"ab", "", "cut"}, *b[] = {"ab", "", "cup"}, *swapped[] = {"cu", "", "ab"};
    static char *copies[10000];
    char text[16];

    shared_texts_make(a, (size_t[]){9, 9, 2}, 3);
    shared_texts_make(b, (size_t[]){9, 9, 2}, 3);
    shared_texts_make(swapped, NULL, 3);
    assert_ptr_equal(a[0], b[0]);
    shared_texts_release(a[0]);
    for (unsigned i = 0; i < 2 * ARRAY_SIZE(copies); i++) {
        snprintf(text, sizeof text, "%u", i);
        shared_text_set(&copies[i % ARRAY_SIZE(copies)], text);
    }
    for (unsigned i = 0; i < ARRAY_SIZE(copies); i++) {
        assert_int_equal(strtoul(copies[i], NULL, 10), ARRAY_SIZE(copies) + i);
        shared_texts_release(copies[i]);
    }
    assert_string_equal(b[2], "cu");
    assert_string_equal(swapped[2], "ab");
    shared_texts_release(b[0]);
    shared_texts_release(swapped[0]);
}

static void test_a_long_list_is_counted(void **state)
{
    static const char *const rows[][2] = {
        {"", ""}, {"a", "a"}, {"a b", "a, b"}, {"a b c d e", "a, b and 3 more"}};

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(strlist_done) struct strlist list = {0};
        _cleanup_(freep) char *text = NULL;

        strlist_add_split(&list, rows[i][0], ' ');
        text = strlist_join_first(&list, 2);
        assert_string_equal(text, rows[i][1]);
    }
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_long_list_is_counted),
        cmocka_unit_test(test_duration_refuses),
        cmocka_unit_test(test_duration_values),
        cmocka_unit_test(test_duration_format),
        cmocka_unit_test(test_err_prefix_keeps_the_cause),
        cmocka_unit_test(test_plain_text),
        cmocka_unit_test(test_plain_text_is_cut_between_characters),
        cmocka_unit_test(test_what_a_journal_prints),
        cmocka_unit_test(test_hostnames),
        cmocka_unit_test(test_machine_names),
        cmocka_unit_test(test_str_distance),
        cmocka_unit_test(test_log_is_plain_and_short),
        cmocka_unit_test(test_strlist_split),
        cmocka_unit_test(test_strlist_subsets),
        cmocka_unit_test(test_strlist_copy),
        cmocka_unit_test(test_strlist_remove),
        cmocka_unit_test(test_an_index_grows_without_reading_its_names),
        cmocka_unit_test(test_an_index_equals_an_array),
        cmocka_unit_test(test_similar_names_get_different_buckets),
        cmocka_unit_test(test_only_equal_texts_are_shared),
        cmocka_unit_test(test_file_replace),
        cmocka_unit_test(test_origin),
        cmocka_unit_test(test_origin_of_crowd),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
