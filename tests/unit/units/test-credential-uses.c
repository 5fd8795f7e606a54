/* SPDX-License-Identifier: Apache-2.0 */
/* Which credentials of the cluster a unit file asks for, and under which file names. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/credentials/uses.h"

static void read_uses(const char *unit, const char *text, struct credential_uses *ret)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    credential_uses_read(ret, file, unit);
}

/* "ID=NAME ID=NAME ...", in a cluster with these credentials. */
static char *files_of(const char *unit, const char *text)
{
    static const char *const names[] = {"db", "db-2", "shop.a", "shop.b"};
    _cleanup_(credential_uses_done) struct credential_uses uses = {0};
    struct strbuf files = {0};

    read_uses(unit, text, &uses);
    for (size_t i = 0; i < uses.count; i++)
        for (size_t j = 0; j < ARRAY_SIZE(names); j++) {
            _cleanup_(freep) char *id = credential_use_id(&uses, &uses.items[i], names[j]);

            if (id != NULL)
                strbuf_addf(&files, "%s%s=%s", files.size > 0 ? " " : "", id, names[j]);
        }
    return strbuf_take(&files);
}

static void test_files(void **state)
{
    static const char *const cases[][3] = {
        {"a.service", "LoadCredential=db", "db=db"},
        {"a.service", "LoadCredential=password:db", "password=db"},
        {"a.service", "LoadCredential=db:", "db=db"},
        {"a.service", "LoadCredential=one:db\nLoadCredential=two:db", "one=db two=db"},
        {"a.service", "LoadCredential=db:/etc/db", ""},
        {"a.service", "LoadCredential=db:./db", ""},
        {"a.service", "LoadCredential=db:%Y/db", ""},
        {"a.service", "LoadCredential=shop.*", ""},
        {"a.service", "LoadCredentialEncrypted=db", ""},
        {"a.service", "LoadCredential=db\nLoadCredential=db:/etc/db", ""},
        {"a.service", "LoadCredential=db\nLoadCredential=\nLoadCredential=db-2", "db-2=db-2"},
        {"a@2.service", "LoadCredential=password:db-%i", "password=db-2"},
        {"a@.service", "LoadCredential=password:db-%i\nLoadCredential=db", "db=db"},
        {"db@.service", "LoadCredential=%p", "db=db"},
        {"a.service", "ImportCredential=db", "db=db"},
        {"a.service", "ImportCredential=db:password", "password=db"},
        {"a.service", "ImportCredential=shop.*", "shop.a=shop.a shop.b=shop.b"},
        {"a.service", "ImportCredential=shop.*:app.", "app.a=shop.a app.b=shop.b"},
        {"a.service", "ImportCredential=*", "db=db db-2=db-2 shop.a=shop.a shop.b=shop.b"},
        {"a.service", "ImportCredential=s*.a", ""},
        {"a.service", "ImportCredential=shop.*\nLoadCredential=shop.a:/etc/a", "shop.b=shop.b"},
        {"a.service", "ImportCredential=shop.*\nLoadCredential=db\nImportCredential=", "db=db"},
        {"a.socket", "LoadCredential=db\n[Socket]\nLoadCredential=db-2", "db-2=db-2"},
        {"a.timer", "LoadCredential=db", ""},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *text = xasprintf("[Service]\n%s\n", cases[i][1]),
                              *files = files_of(cases[i][0], text);

        if (!streq(files, cases[i][2]))
            fail_msg("%s: \"%s\" instead of \"%s\"", cases[i][1], files, cases[i][2]);
    }
}

static void test_defaults(void **state)
{
    _cleanup_(credential_uses_done) struct credential_uses uses = {0};

    read_uses("a.service",
              "[Service]\nSetCredential=password:none\nLoadCredential=password:db\nLoadCredential=b\n",
              &uses);
    assert_int_equal(uses.count, 2);
    assert_true(uses.items[0].has_default);
    assert_false(uses.items[1].has_default);
}

static void test_too_many_lines(void **state)
{
    _cleanup_(credential_uses_done) struct credential_uses uses = {0};
    _cleanup_(strbuf_done) struct strbuf text = {0};

    strbuf_add(&text, "[Service]\n");
    for (unsigned i = 0; i <= CREDENTIAL_USES_MAX; i++)
        strbuf_addf(&text, "LoadCredential=c%u\n", i);
    read_uses("a.service", text.text, &uses);
    assert_int_equal(uses.count, CREDENTIAL_USES_MAX);
    assert_true(uses.too_many);
}

static void test_names(void **state)
{
    static const char *const bad[] = {"",    ".",  "..",  "-x",        "a/b", "a:b",
                                      "a b", "a*", "a%i", "db=secret", "ä"};

    assert_int_equal(credential_name_check("shop.db_password-2@a", NULL), 0);
    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        assert_true(credential_name_check(bad[i], NULL) < 0);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_files),
        cmocka_unit_test(test_defaults),
        cmocka_unit_test(test_too_many_lines),
        cmocka_unit_test(test_names),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
