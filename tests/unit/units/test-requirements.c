/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "units/name.h"
#include "units/requirements.h"

static struct requirements *read_requirements(const char *text, const char *name)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    return requirements_new(file, name);
}

/* "a|b|" */
static char *join(const struct strlist *l)
{
    struct strbuf b = {0};

    for (size_t i = 0; i < l->count; i++)
        strbuf_addf(&b, "%s|", l->items[i]);
    return strbuf_take(&b);
}

static void assert_list(const struct strlist *l, const char *expected)
{
    _cleanup_(freep) char *joined = join(l);

    assert_string_equal(joined, expected);
}

static void test_failure_limit(void **state)
{
    _cleanup_(requirements_freep) struct requirements *none =
        read_requirements("[X-Fleet]\nGlobal=no\n", NULL);
    _cleanup_(requirements_freep) struct requirements *r = read_requirements(
        "[X-Fleet]\nFailureLimitBurst=2\nFailureLimitIntervalSec=90\nFailureLimitBurst=5\n", "a.service");

    assert_false(none->has_failure_limit);
    assert_int_equal(none->failure_interval_ms, 0);
    assert_true(r->has_failure_limit);
    assert_int_equal(r->failure_burst, 5); /* The last one counts. */
    assert_int_equal(r->failure_interval_ms, 90000);
}

static void test_time_to_serve(void **state)
{
    enum { DAY_S = 24 * 3600 };
    static const struct {
        const char *lines;
        unsigned not_yet_s, error_s;
    } rows[] = {
        {"", 90, 90},
        {"TimeoutSec=15", 90, 90},
        {"TimeoutStopSec=15", 90, 90},
        {"[Socket]\nTimeoutSec=15", 90, 90},
        {"TimeoutSec=5min", 300, 300},
        {"TimeoutStartSec=15", 15, 15},
        {"TimeoutStartSec=10min", 600, 600},
        {"TimeoutStartSec=1d", DAY_S, DAY_S},
        {"TimeoutStartSec=1w", DAY_S, DAY_S},
        {"TimeoutSec=300\nTimeoutStartSec=15", 15, 15},
        {"TimeoutStartSec=15\nTimeoutSec=20", 90, 90},
        {"TimeoutStartSec=15\nTimeoutStartSec=", 90, 90},
        {"TimeoutStartSec=soon", 90, 90},
        {"TimeoutStartSec=0", DAY_S, 90},
        {"TimeoutStartSec=infinity", DAY_S, 90},
        {"TimeoutSec=0", DAY_S, 90},
    };
    static const unsigned not_yet[] = {0, 502, 503, 504}, errors[] = {500, 501, 505, 599};

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(freep) char *text = xasprintf("[Service]\n%s\n", rows[i].lines);
        _cleanup_(requirements_freep) struct requirements *r = read_requirements(text, "a.service");

        for (size_t j = 0; j < ARRAY_SIZE(errors); j++)
            if (time_to_serve_with_status(r->time_to_serve, not_yet[j]) !=
                    rows[i].not_yet_s * UINT64_C(1000) ||
                time_to_serve_with_status(r->time_to_serve, errors[j]) != rows[i].error_s * UINT64_C(1000))
                fail_msg("%s: wrong time for %u or %u", rows[i].lines, not_yet[j], errors[j]);
    }
}

/* tests/COMPATIBILITY.md §2.5: rule 2, then each of rule 3, in order. */
static void test_check_refuses(void **state)
{
    static const struct {
        const char *text, *why;
    } bad[] = {
        {"MachineOf=a.service\nConflicts=b* a*\n",
         "unresolvable requirements: peer \"a.service\" matches conflict \"a*\""},
        {"MachineOf=a.service\nReplaces=a.service\n",
         "unresolvable requirements: peer \"a.service\" matches replace \"a.service\""},
        {"MachineOf=a.service\nReplaces=*\nConflicts=b\n", /* Before the combination of the two. */
         "unresolvable requirements: peer \"a.service\" matches replace \"*\""},
        {"MachineOf=b.service\nMachineOf=a.service\nReplaces=b*\nConflicts=a*\n", /* All conflicts first. */
         "unresolvable requirements: peer \"a.service\" matches conflict \"a*\""},
        {"MachineID=x\nMachineOf=a.service\nConflicts=*\n",
         "unresolvable requirements: peer \"a.service\" matches conflict \"*\""},
        {"MachineOf=a\\\\b\nConflicts=a\\\\\\\\b\n", NULL}, /* a\\b by its escaped pattern. */
        {"MachineID=x\nMachineOf=y\nConflicts=a\nGlobal=1\nReplaces=b\n",
         "MachineID cannot be used with MachineOf"},
        {"MachineID=x\nX-ConditionMachineOf=y\n", "MachineID cannot be used with MachineOf"},
        {"MachineID=x\nConflicts=a\nGlobal=1\nReplaces=b\n", "MachineID cannot be used with Conflicts"},
        {"MachineID=x\nGlobal=1\nReplaces=b\n", "MachineID cannot be used with Global"},
        {"MachineID=x\nReplaces=b\n", "MachineID cannot be used with Replaces"},
        {"Global=1\nReplaces=b\nMachineOf=y\n", "Global cannot be used with MachineOf"},
        {"Global=1\nReplaces=b\nConflicts=y\n", "Global cannot be used with Replaces"},
        {"Conflicts=y\nReplaces=b\n", "Conflicts cannot be used with Replaces"},
        {"OnDisconnect=Stop\n", "OnDisconnect=\"Stop\": expected keep or stop"},
        {"OnDisconnect=yes\nOnDisconnect=stop\n", "OnDisconnect=\"yes\": expected keep or stop"},
        {"Global=yes\nOnDisconnect=stop\n",
         "Global cannot be used with OnDisconnect=stop: a global unit has a copy on every machine"},
        {"OnDisconnect=stop\n[Service]\nTimeoutStopSec=infinity\n",
         "OnDisconnect=stop needs a TimeoutStopSec of at most 300 s, not \"infinity\": every failover waits "
         "that long"},
        {"OnDisconnect=stop\n[Service]\nTimeoutStopSec=0\n", NULL}, /* For systemd: infinity. */
        {"OnDisconnect=stop\n[Service]\nTimeoutStopSec=301\n", NULL},
        {"OnDisconnect=stop\n[Socket]\nTimeoutSec=1h\n", NULL},
        {"X-ConditionMachineBootID=\nX-Conflicts=y\n", "MachineID cannot be used with Conflicts"},
        {"FailureLimitBurst=many\n", "FailureLimitBurst=\"many\": expected a number from 0 to 32"},
        {"FailureLimitBurst=-1\n", "FailureLimitBurst=\"-1\": expected a number from 0 to 32"},
        {"FailureLimitBurst=33\n", "FailureLimitBurst=\"33\": expected a number from 0 to 32"},
        {"FailureLimitBurst=\n", "FailureLimitBurst=\"\": expected a number from 0 to 32"},
        {"FailureLimitBurst=3 x\n", "FailureLimitBurst=\"3 x\": expected a number from 0 to 32"},
        {"FailureLimitBurst=x\nFailureLimitBurst=3\n",
         "FailureLimitBurst=\"x\": expected a number from 0 to 32"},
        {"FailureLimitIntervalSec=0\n",
         "FailureLimitIntervalSec=\"0\": expected a time span above 0, up to one day"},
        {"FailureLimitIntervalSec=2d\n",
         "FailureLimitIntervalSec=\"2d\": expected a time span above 0, up to one day"},
        {"FailureLimitIntervalSec=soon\n",
         "FailureLimitIntervalSec=\"soon\": expected a time span above 0, up to one day"},
        {"Conflicts=y\nReplaces=\n", "Conflicts cannot be used with Replaces"}, /* Empty counts... */
    };

    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        _cleanup_(requirements_freep) struct requirements *r = NULL;
        _cleanup_(freep) char *text = NULL;
        struct strbuf b = {0};
        struct err err = {0};

        strbuf_addf(&b, "[X-Fleet]\n%s", bad[i].text);
        text = strbuf_take(&b);
        r = read_requirements(text, NULL);
        assert_int_equal(requirements_check(r, &err), -EINVAL);
        if (bad[i].why != NULL)
            assert_string_equal(err.text, bad[i].why);
    }
}

static void test_wrong_values_name_the_right_ones(void **state)
{
    static const struct {
        const char *text, *why;
    } bad[] = {
        {"[X-Fleet]\nUpdateCanary=5000\n", "UpdateCanary=\"5000\": expected a number from 0 to 1000"},
        {"[X-Fleet]\nUpdateParallel=150%\n",
         "UpdateParallel=\"150%\": expected a number from 1 to 1000, or 1% to 100%"},
        {"[X-Fleet]\nRunOnce=maybe\n", "RunOnce=\"maybe\": expected yes or no"},
        {"[X-Fleet]\nRunOnce=yes\n[Service]\nType=simple\n",
         "RunOnce=yes is only for services that end by themselves: set Type=oneshot in [Service]"},
        {"[X-Fleet]\nRunOnce=yes\n[Timer]\nOnCalendar=daily\n",
         "RunOnce=yes belongs in the file of the service that the timer starts"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        _cleanup_(requirements_freep) struct requirements *r = read_requirements(bad[i].text, NULL);
        struct err err = {0};

        assert_int_equal(requirements_check(r, &err), -EINVAL);
        assert_string_equal(err.text, bad[i].why);
    }
}

/* §2.5: what is allowed together, and what is not detected. */
static void test_check_takes(void **state)
{
    static const char *const good[] = {
        "",
        "[X-Fleet]\nGlobal=1\nConflicts=a\nMachineMetadata=a=b\n",
        "[X-Fleet]\nMachineID=x\nMachineMetadata=a=b\nConflicts=\n", /* ...but an empty Conflicts is none. */
        "[X-Fleet]\nMachineOf=a\nConflicts=b\n",
        "[X-Fleet]\nX-ConditionMachineOf=a\nX-Conflicts=b\n",
        "[X-Fleet]\nMachineOf=a\nReplaces=b\n",
        "[X-Fleet]\nMachineID=x\nGlobal=no\n",
        "[X-Fleet]\nFailureLimitBurst=32\nFailureLimitIntervalSec=1h 30min\n",
        "[X-Fleet]\nFailureLimitBurst=0\nMachineOf=a\n",
        "[X-Fleet]\nMachineOf=a\nConflicts=[a\n", /* Malformed: matches nothing. */
        "[X-Fleet]\nMachineOf=%p@1.service\nConflicts=%p@2.service\n",
        "[x-fleet]\nMachineID=x\n[X-Fleet]\nConflicts=a\n",
    };

    for (size_t i = 0; i < ARRAY_SIZE(good); i++) {
        _cleanup_(requirements_freep) struct requirements *r = read_requirements(good[i], NULL);
        struct err err = {0};

        assert_int_equal(requirements_check(r, &err), 0);
        assert_string_equal(err.text, "");
    }
}

static void test_limits(void **state)
{
    static const struct {
        const char *line;
        int count;
        int r;
    } table[] = {
        {"Conflicts=a b c d\n", 256, 0},     {"Conflicts=a b c d\n", 257, -E2BIG},
        {"MachineOf=a\n", 1024, 0},          {"MachineOf=a\n", 1025, -E2BIG},
        {"MachineMetadata=a=%n\n", 126, 0},  {"MachineMetadata=a=%n\n", 127, -E2BIG},
        {"Replaces=12345678\n", 1024, 0},    {"MachineOf=\"a b\" \"c\"\n", 513, -E2BIG},
        {"Unknown=%n%n%n%n%n%n\n", 4000, 0},
    };

    for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
        _cleanup_(requirements_freep) struct requirements *plain = NULL, *named = NULL;
        _cleanup_(strbuf_done) struct strbuf b = {0};
        struct err err = {0};

        strbuf_add(&b, "[X-Fleet]\n");
        for (int j = 0; j < table[i].count; j++)
            strbuf_add(&b, table[i].line);
        plain = read_requirements(b.text, NULL);
        named = read_requirements(b.text, "x.service");
        assert_int_equal(requirements_check(plain, &err), table[i].r);
        assert_int_equal(requirements_check(named, NULL), table[i].r);
        assert_true(table[i].r == 0 || strstr(err.text, "too large") != NULL);
    }
}

/* Its drop-in is in a folder that is named like it. */
static void test_names_of_leased_units(void **state)
{
    static const struct {
        const char *name;
        int r;
    } table[] = {
        {"web.service", 0},         {"web-a.service", 0},        {"web-a@b-.service", 0},
        {"web-.service", -EINVAL},  {"web-@a.service", -EINVAL}, {"-.mount", -EINVAL},
        {"web-@.service", -EINVAL},
    };
    char name[UNIT_NAME_MAX + 1] = "";

    for (size_t i = 0; i < ARRAY_SIZE(table); i++)
        assert_int_equal(requirements_check_leased_name(table[i].name, NULL), table[i].r);
    memset(name, 'a', 253);
    assert_int_equal(requirements_check_leased_name(name, NULL), 0);
    name[253] = 'a';
    assert_int_equal(requirements_check_leased_name(name, NULL), -EINVAL);
}

/* §8.1: X-Fleet multi-values, and more of §2.4. */
static void test_multi_values(void **state)
{
    static const struct {
        const char *value, *values;
    } vectors[] = {
        {"a b", "a b|"},
        {"\"a b\"", "a b|"},
        {"\"a\" \"b\"", "a|b|"},
        {"\"a=b\" \"c d=e\"", "a=b|c d=e|"},
        {"\"a\"\"b\"", "ab|"},
        {"\"a\"  \"b\"", "a||b|"},
        {"\"a", "\"a|"},
        {"a\"", "a\"|"},
        {"\"a\" b \"c\"", "a|b|c|"},
        {"\"\"", "|"},
        {"\"", "|"},
        {"", "|"},
        {"\"a\\\"b\"", "a\\b|"},
        {"\"a\"\t\"b\"", "a\tb|"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(vectors); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = unit_file_new();
        _cleanup_(requirements_freep) struct requirements *r = NULL;

        unit_file_add(file, "X-Fleet", "MachineOf", vectors[i].value);
        unit_file_add(file, "X-Fleet", "Replaces", vectors[i].value);
        r = requirements_new(file, NULL);
        assert_list(&r->machine_of, vectors[i].values);
        assert_list(&r->replaces, vectors[i].values);
    }
}

/* §2.4: Conflicts, X-Conflicts. */
static void test_conflicts_are_split_further(void **state)
{
    static const struct {
        const char *text, *values;
    } table[] = {
        {"Conflicts=a b\n", "a|b|"},
        {"Conflicts=\"a\" \"b c\"\n", "a|b|c|"},
        {"Conflicts=a\nX-Conflicts=b\nConflicts=\t c \n", "a|b|c|"},
        {"Conflicts=\n", ""},
        {"Conflicts=\"\"  \"\"\n", ""},
        {"Conflicts=a\xc2\xa0\xe2\x80\x80"
         "b\xa0\n",
         "a|b\xa0|"},
        {"Conflicts=a\\\n b\n", "a\\|b|"}, /* The backslash of a continuation is part of the value. */
    };

    for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
        _cleanup_(requirements_freep) struct requirements *r = NULL;
        _cleanup_(freep) char *text = NULL;
        struct strbuf b = {0};

        strbuf_addf(&b, "[X-Fleet]\n%s", table[i].text);
        text = strbuf_take(&b);
        r = read_requirements(text, NULL);
        assert_list(&r->conflicts, table[i].values);
    }
}

/* §2.4: MachineMetadata, X-ConditionMachineMetadata. */
static void test_metadata(void **state)
{
    _cleanup_(requirements_freep) struct requirements *r =
        read_requirements("[X-Fleet]\nMachineMetadata=\"a=1\" \"b=2\"\nX-ConditionMachineMetadata=a=3\n"
                          "MachineMetadata=a=1\nMachineMetadata=x\nMachineMetadata=x=\nMachineMetadata==x\n"
                          "MachineMetadata=x=y=z\nMachineMetadata=c d=e f\nMachineMetadata=p=1 q=2\n"
                          "MachineMetadata=aa=%i\n",
                          "t@7.service");

    assert_int_equal(r->metadata_count, 4);
    assert_string_equal(r->metadata[0].key, "a");
    assert_list(&r->metadata[0].values, "1|3|");
    assert_string_equal(r->metadata[1].key, "b");
    assert_list(&r->metadata[1].values, "2|");
    assert_string_equal(r->metadata[2].key, "c d");
    assert_list(&r->metadata[2].values, "e f|");
    assert_string_equal(r->metadata[3].key, "aa");
    assert_list(&r->metadata[3].values, "7|");
}

/* §2.4: MachineID, X-ConditionMachineID, X-ConditionMachineBootID, in order of precedence. */
static void test_machine_id(void **state)
{
    static const struct {
        const char *text, *id;
    } table[] = {
        {"Bogus=1\n", NULL},
        {"MachineBootID=a\n", NULL},
        {"MachineID=\n", ""},
        {"MachineID=a\nMachineID=b\n", "a"},
        {"MachineID=\"a\" \"b\"\n", "a"},
        {"X-ConditionMachineID=a\nMachineID=b\n", "b"},
        {"X-ConditionMachineBootID=a\nX-ConditionMachineID=b\n", "b"},
        {"MachineID=a\nX-ConditionMachineID=b\n", "a"},
        {"X-ConditionMachineBootID=a\nX-ConditionMachineBootID=b\n", "a"},
        {"MachineID=%i\n", "7"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
        _cleanup_(requirements_freep) struct requirements *r = NULL;
        _cleanup_(freep) char *text = NULL;
        struct strbuf b = {0};

        strbuf_addf(&b, "[X-Fleet]\n%s", table[i].text);
        text = strbuf_take(&b);
        r = read_requirements(text, "t@7.service");
        assert_int_equal(r->has_machine_id, table[i].id != NULL);
        if (table[i].id != NULL)
            assert_string_equal(r->machine_id, table[i].id);
    }
}

/* §2.4: Global. */
static void test_global(void **state)
{
    static const struct {
        const char *text;
        bool global;
    } table[] = {
        {"Global=true\n", true},
        {"Global=YES\n", true},
        {"Global=1\n", true},
        {"Global=On\n", true},
        {"Global=t\n", true},
        {"Global=\n", false},
        {"Global=y\n", false},
        {"Global=0\n", false},
        {"Global=true\nGlobal=no\n", false},
        {"Global=no\nGlobal=true\n", true},
        {"global=true\n", false},
        {"Global=\"no\" \"yes\"\n", true},
        {"X-Global=true\n", false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
        _cleanup_(requirements_freep) struct requirements *r = NULL;
        _cleanup_(freep) char *text = NULL;
        struct strbuf b = {0};

        strbuf_addf(&b, "[X-Fleet]\n%s", table[i].text);
        text = strbuf_take(&b);
        r = read_requirements(text, NULL);
        assert_int_equal(r->global, table[i].global);
    }
}

/* §2.4: in every value, but only for a named unit, and in no other section. */
static void test_specifiers(void **state)
{
    static const char text[] = "[Unit]\nX=%i\n[X-Fleet]\nMachineOf=\"%p-db@%i.service\" \"%n\"\n"
                               "Conflicts=%p@*.service\nReplaces=%N|%h|%%\n";
    _cleanup_(requirements_freep) struct requirements *named = read_requirements(text, "web@1.service"),
                                                      *plain = read_requirements(text, NULL),
                                                      *template = read_requirements(text, "web@.service");

    assert_list(&named->machine_of, "web-db@1.service|web@1.service|");
    assert_list(&named->conflicts, "web@*.service|");
    assert_list(&named->replaces, "web@1|%h|%%|");
    assert_list(&plain->machine_of, "%p-db@%i.service|%n|");
    assert_list(&plain->conflicts, "%p@*.service|");
    assert_list(&template->machine_of, "web-db@.service|web@.service|");
}

static void test_what_differs_for_systemd(void **state)
{
    static const struct {
        const char *a, *b;
        bool only_fleet;
    } table[] = {
        {"", "", true},
        {"[Service]\nA=1\n", "[Service]\nA=1\n", true},
        {"[Service]\nA=1\n", "[Service]\nA=1\n[X-Fleet]\nGlobal=1\n", true},
        {"[X-Fleet]\nGlobal=1\n[Service]\nA=1\n[X-Fleet]\nConflicts=a\n", "[Service]\nA=1\n", true},
        {"[Unit]\nD=1\n[X-Fleet]\nX=1\n[Service]\nA=1\n", "[Unit]\nD=1\n[Service]\nA=1\n", true},
        {"[Service]\nA=1\n", "[Service]\nA=2\n", false},
        {"[Service]\nA=1\nA=2\n", "[Service]\nA=2\nA=1\n", false},
        {"[Service]\nA=1\n", "[Unit]\nA=1\n", false},
        /* systemd ignores these, too; but they may be there to force a restart. */
        {"[X-Other]\nA=1\n", "[X-Other]\nA=2\n", false},
        {"[Service]\nX-Version=1\n", "[Service]\nX-Version=2\n", false},
        {"[x-fleet]\nA=1\n", "", false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
        _cleanup_(unit_file_freep) struct unit_file *a = NULL, *b = NULL;

        assert_int_equal(unit_file_parse(table[i].a, strlen(table[i].a), &a, NULL), 0);
        assert_int_equal(unit_file_parse(table[i].b, strlen(table[i].b), &b, NULL), 0);
        assert_int_equal(requirements_only_differ(a, b), table[i].only_fleet);
        assert_int_equal(requirements_only_differ(b, a), table[i].only_fleet);
    }
}

static const struct {
    const char *pattern, *name;
    bool matches;
} glob_table[] = {
    /* Malformed patterns match nothing. */
    {"[]a]", "]", false},
    {"[-]", "-", false},
    {"[x-]", "x", false},
    {"[x-]", "-", false},
    {"[-x]", "x", false},
    {"[-x]", "a", false},
    {"[a-b-d]", "a", false},
    {"[", "a", false},
    {"[^", "a", false},
    {"[^bc", "a", false},
    {"a[", "a", false},
    {"a[", "ab", false},
    {"*[", "a", false},
    {"[]", "a", false},
    {"[^]", "a", false},
    {"[\xff]", "\xff", false},
    {"\\", "a", false},
    {"\\", "\\", false},
    {"a\\", "a", false},
    {"[\\]", "a", false},
    {"*x\\", "x", false},
    /* */
    {"", "", true},
    {"", "a", false},
    {"a", "", false},
    {"*", "", true},
    {"?", "", false},
    {"[a]", "", false},
    {"abc", "abc", true},
    {"*", "abc", true},
    {"*c", "abc", true},
    {"a*", "a", true},
    {"a*", "abc", true},
    {"a*", "ab/c", false},
    {"a*/b", "abc/b", true},
    {"a*/b", "a/c/b", false},
    {"a*b*c*d*e*/f", "axbxcxdxe/f", true},
    {"a*b*c*d*e*/f", "axbxcxdxexxx/f", true},
    {"a*b*c*d*e*/f", "axbxcxdxe/xxx/f", false},
    {"a*b*c*d*e*/f", "axbxcxdxexxx/fff", false},
    {"a*b?c*x", "abxbbxdbxebxczzx", true},
    {"a*b?c*x", "abxbbxdbxebxczzy", false},
    {"ab[c]", "abc", true},
    {"ab[b-d]", "abc", true},
    {"ab[e-g]", "abc", false},
    {"ab[^c]", "abc", false},
    {"ab[^b-d]", "abc", false},
    {"ab[^e-g]", "abc", true},
    {"ab[!c]", "abc", true}, /* No negation: '!' or 'c'. */
    {"a\\*b", "a*b", true},
    {"a\\*b", "ab", false},
    {"a?b",
     "a\xe2\x98\xba"
     "b",
     true},
    {"a[^a]b",
     "a\xe2\x98\xba"
     "b",
     true},
    {"a???b",
     "a\xe2\x98\xba"
     "b",
     false},
    {"a[^a][^a][^a]b",
     "a\xe2\x98\xba"
     "b",
     false},
    {"[a-\xce\xb6]*", "\xce\xb1", true},
    {"*[a-\xce\xb6]", "A", false},
    {"a?b", "a/b", false},
    {"a*b", "a/b", false},
    {"a[/]b", "a/b", true},
    {"[\\]a]", "]", true},
    {"[\\-]", "-", true},
    {"[x\\-]", "x", true},
    {"[x\\-]", "-", true},
    {"[x\\-]", "z", false},
    {"[\\-x]", "x", true},
    {"[\\-x]", "-", true},
    {"[\\-x]", "a", false},
    {"[*]", "*", true},
    {"[a*]b", "ab", true},
    {"*x", "xxx", true},
    {"**c", "abc", true},
    {"*.service", "web@1.service", true},
    {"web@*.service", "web@.service", true},
    {"web@[1-3].service", "web@3.service", true},
    {"web@[1-3].service", "web@4.service", false},
    {"web.*", "web.socket", true},
    {"web", "web.service", false},
    {"WEB.service", "web.service", false},
    {"a\\x2db.mount", "a\\x2db.mount", false}, /* Names with '\' need "\\\\". */
    {"a\\\\x2db.mount", "a\\x2db.mount", true},
};

/* The cases of Go's own tests of path.Match, and some on unit names. */
static void test_glob(void **state)
{

    for (size_t i = 0; i < ARRAY_SIZE(glob_table); i++)
        if (requirements_glob(glob_table[i].pattern, glob_table[i].name) != glob_table[i].matches)
            fail_msg("glob \"%s\" on \"%s\"", glob_table[i].pattern, glob_table[i].name);
}

static void test_on_disconnect(void **state)
{
    static const struct {
        const char *text;
        uint64_t stop_ms;
    } table[] = {
        {"[Service]\nTimeoutStopSec=3\n", 0},
        {"[X-Fleet]\nOnDisconnect=keep\n", 0},
        {"[X-Fleet]\nOnDisconnect=\n", 0},
        {"[X-Fleet]\nOnDisconnect=stop\n", REQUIREMENTS_STOP_DEFAULT_MS},
        {"[X-Fleet]\nOnDisconnect=stop\nOnDisconnect=keep\n", 0}, /* The last one counts. */
        {"[X-Fleet]\nOnDisconnect=stop\n[Service]\nTimeoutStopSec=1min 500ms\n", 60500},
        {"[X-Fleet]\nOnDisconnect=stop\n[Service]\nTimeoutStopSec=1\nTimeoutSec=2\n", 2000},
        {"[X-Fleet]\nOnDisconnect=stop\n[Service]\nTimeoutStopSec=1\nTimeoutStopSec=\n",
         REQUIREMENTS_STOP_DEFAULT_MS},
        {"[X-Fleet]\nOnDisconnect=stop\n[Unit]\nTimeoutStopSec=1\n", REQUIREMENTS_STOP_DEFAULT_MS},
        {"[X-Fleet]\nOnDisconnect=stop\n[Service]\nTimeoutStopSec=300\n", REQUIREMENTS_STOP_MAX_MS},
    };

    for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
        _cleanup_(requirements_freep) struct requirements *r = read_requirements(table[i].text, "a.service");

        assert_int_equal(requirements_check(r, NULL), 0);
        assert_int_equal(r->stop_ms, table[i].stop_ms);
    }
}

#define MIRROR(lines) "[X-Fleet]\nMirrorIntervalSec=30s\n" lines

static void test_mirror_options(void **state)
{
    _cleanup_(requirements_freep) struct requirements *
        manual = read_requirements(MIRROR("FailoverMaxLossSec=1min\nFailoverMaxLossSec=\n"), "a.service"),
       *slow = read_requirements(MIRROR("MirrorIntervalSec=7d\nFailoverMaxLossSec=7d\nFailoverDelaySec=5s\n"),
                                 "a.service"),
       *fast = read_requirements(
           MIRROR("FailoverMaxLossSec=2min\nFailoverDelaySec=0\n[Service]\nTimeoutStopSec=3\n"), "a.service");
    struct mirror_rules all = {0};

    assert_int_equal(requirements_check(manual, NULL) ?: requirements_check(slow, NULL) ?: requirements_check(fast, NULL), 0);
    assert_true(manual->mirror.interval_ms == 30000 && manual->mirror.max_loss_ms == 0 &&
                manual->stop_ms == 0);
    assert_int_equal(mirror_delay_ms(&manual->mirror), 60000);
    assert_int_equal(mirror_delay_ms(&fast->mirror), 0);
    assert_int_equal(fast->stop_ms, 3000);
    mirror_rules_merge(&all, &slow->mirror);
    mirror_rules_merge(&all, &fast->mirror);
    mirror_rules_merge(&all, &manual->mirror);
    assert_true(all.interval_ms == 30000 && all.max_loss_ms == 120000 && mirror_delay_ms(&all) == 5000);
}

static void test_mirror_refusals(void **state)
{
    static const struct {
        const char *text, *said;
    } table[] = {
        {MIRROR("MirrorIntervalSec=999ms\n"), "from one second to one week"},
        {MIRROR("MirrorIntervalSec=8d\n"), "from one second to one week"},
        {MIRROR("MirrorIntervalSec=infinity\n"), "from one second to one week"},
        {MIRROR("FailoverMaxLossSec=0\n"), "a mirror always lacks the last writes"},
        {MIRROR("FailoverMaxLossSec=1min\nFailoverDelaySec=-1\n"), "from 0 to one week"},
        {MIRROR("FailoverDelaySec=0\n"), "needs FailoverMaxLossSec="},
        {MIRROR("MirrorIntervalSec=\nFailoverMaxLossSec=1min\n"), "needs a mirror"},
        {MIRROR("FailoverMaxLossSec=1min\nOnDisconnect=keep\n"), "two copies would write"},
        {MIRROR("FailoverMaxLossSec=1min\nUpdateOrder=start-first\n"), "FailoverMaxLossSec= cannot be used"},
        {MIRROR("Global=yes\n"), "cannot be used with Global="},
        {MIRROR("MachineID=alpha\n"), "cannot be used with MachineID="},
        {MIRROR("Sticky=no\n"), "cannot be used with Sticky=no"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
        _cleanup_(requirements_freep) struct requirements *r = read_requirements(table[i].text, "a.service");
        struct err err = {0};

        if (requirements_check(r, &err) == 0 || strstr(err.text, table[i].said) == NULL)
            fail_msg("%s: %s", table[i].text, err.text);
    }
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_failure_limit),
        cmocka_unit_test(test_time_to_serve),
        cmocka_unit_test(test_on_disconnect),
        cmocka_unit_test(test_check_refuses),
        cmocka_unit_test(test_wrong_values_name_the_right_ones),
        cmocka_unit_test(test_check_takes),
        cmocka_unit_test(test_limits),
        cmocka_unit_test(test_names_of_leased_units),
        cmocka_unit_test(test_multi_values),
        cmocka_unit_test(test_conflicts_are_split_further),
        cmocka_unit_test(test_metadata),
        cmocka_unit_test(test_machine_id),
        cmocka_unit_test(test_global),
        cmocka_unit_test(test_specifiers),
        cmocka_unit_test(test_what_differs_for_systemd),
        cmocka_unit_test(test_glob),
        cmocka_unit_test(test_mirror_options),
        cmocka_unit_test(test_mirror_refusals),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
