/* SPDX-License-Identifier: Apache-2.0 */
/* Which units a selector means by their labels, templates and their instances included. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/requirements.h"
#include "units/selector.h"

static const char *find(const void *labels, const char *key)
{
    return label_find(labels, key);
}

/* Whether all texts in 'selector', which has "|" between them, select the unit with this line in [X-Fleet].
 */
static bool selects(const char *selector, const char *name, const char *line)
{
    _cleanup_(freep) char *text = xasprintf("[X-Fleet]\n%s\n", line);
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(requirements_freep) struct requirements *r = NULL;
    _cleanup_(selector_done) struct selector s = {0};
    _cleanup_(strlist_done) struct strlist texts = {0};

    strlist_add_split(&texts, selector, '|');
    for (size_t i = 0; i < texts.count; i++)
        assert_int_equal(selector_add(&s, texts.items[i], NULL), 0);
    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    r = requirements_new(file, name);
    return selector_selects(&s, find, &r->placement.labels);
}

static void test_relations(void **state)
{
    static const struct {
        const char *selector;
        bool web, db, none; /* For app=web, app=db, and a unit without labels. */
    } rows[] = {
        {"", true, true, true},
        {"app=web", true, false, false},
        {"app==web", true, false, false},
        {"app=we", false, false, false},
        {"app=Web", false, false, false},
        {"ap=web", false, false, false},
        {"app!=web", false, true, true},
        {"app", true, true, false},
        {"!app", false, false, true},
        {"app=web|app=db", false, false, false},
        {"app!=web|app!=db", false, false, true},
        {"app|app!=web", false, true, false},
        {"app=web,tier=front", true, false, false},
        {" app = web , tier != back ", true, false, false},
        {"app=web,tier", true, false, false},
        {"app!=web,tier", false, true, false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        assert_int_equal(selects(rows[i].selector, "a.service", "Labels=app=web tier=front"), rows[i].web);
        assert_int_equal(selects(rows[i].selector, "a.service", "Labels=app=db tier=back"), rows[i].db);
        assert_int_equal(selects(rows[i].selector, "a.service", ""), rows[i].none);
    }
}

static void test_values_of_all_kinds(void **state)
{
    assert_true(selects("note=two words", "a.service", "Labels=\"note=two words\""));
    assert_true(selects("größe=groß", "a.service", "Labels=größe=groß"));
    assert_true(selects("opt=a=b", "a.service", "Labels=opt=a=b"));
    assert_true(selects("example.com/app=web", "a.service", "Labels=example.com/app=web"));
    assert_false(selects("tier=a,b", "a.service", "Labels=tier=a,b")); /* These are two conditions. */
}

/* What may be meant for all units, or for others, is refused. */
static void test_refuses(void **state)
{
    static const char *const bad[] = {
        "",      " ",     ",",      "=",        "=web",     "!",          "!=web",
        "app=",  "app!=", "app== ", "app=web,", ",app=web", "app~=we",    "app in (web, db)",
        "app>1", "a b",   "a b=c",  "\"app\"",  "!app=web", "app=a,,b=c", "!!app"};
    _cleanup_(selector_done) struct selector s = {0};

    for (size_t i = 0; i < ARRAY_SIZE(bad); i++) {
        struct err err = {0};

        selector_done(&s);
        assert_int_equal(selector_add(&s, bad[i], &err), -EINVAL);
        assert_non_null(strstr(err.text, "is not one of KEY=VALUE, KEY!=VALUE, KEY, !KEY"));
    }
}

static void test_refuses_too_many(void **state)
{
    _cleanup_(selector_done) struct selector s = {0};

    for (int i = 0; i < SELECTOR_TERMS_MAX; i++)
        assert_int_equal(selector_add(&s, "app", NULL), 0);
    assert_int_equal(selector_add(&s, "app", NULL), -EINVAL);
    assert_int_equal(s.count, SELECTOR_TERMS_MAX);
}

/* "stop --label=number!=2" must not stop the template, and number 2 with it. */
static void test_templates(void **state)
{
    static const char line[] = "Labels=number=%i app=%p self=%n";
    static const struct {
        const char *selector;
        bool template, one, two; /* web@.service, web@1.service, web@2.service */
    } rows[] = {
        {"app=web", true, true, true},        {"app!=web", false, false, false},
        {"number=1", false, true, false},     {"number!=2", false, true, false},
        {"number", true, true, true},         {"!number", false, false, false},
        {"number=%i", false, false, false},   {"self=web@1.service", false, true, false},
        {"app=web,number", true, true, true},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        assert_int_equal(selects(rows[i].selector, "web@.service", line), rows[i].template);
        assert_int_equal(selects(rows[i].selector, "web@1.service", line), rows[i].one);
        assert_int_equal(selects(rows[i].selector, "web@2.service", line), rows[i].two);
    }
}

static void test_what_can_be_named(void **state)
{
    assert_true(selector_can_name("app", "web"));
    assert_true(selector_can_name("app", "a=b"));
    assert_false(selector_can_name("app", "web,"));
    assert_false(selector_can_name("app", "=web"));
    assert_false(selector_can_name("app!", "web"));
    assert_false(selector_can_name("", "web"));
    assert_false(selector_can_name("app", ""));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_relations), cmocka_unit_test(test_values_of_all_kinds),
        cmocka_unit_test(test_refuses),   cmocka_unit_test(test_refuses_too_many),
        cmocka_unit_test(test_templates), cmocka_unit_test(test_what_can_be_named),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
