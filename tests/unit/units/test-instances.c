/* SPDX-License-Identifier: Apache-2.0 */
/* Which instances of templates a unit makes systemd start. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "units/instances.h"

/* "a b " */
static char *find(const char *name, const char *text)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    struct strlist found = {0};
    struct strbuf b = {0};

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    instances_find(file, name, &found);
    for (size_t i = 0; i < found.count; i++)
        strbuf_addf(&b, "%s ", found.items[i]);
    strlist_done(&found);
    return strbuf_take(&b);
}

static void test_find(void **state)
{
    static const struct {
        const char *name, *text, *found;
    } table[] = {
        {"job.service", "[Unit]\nOnFailure=alert@%n.service\n", "alert@job.service.service "},
        {"job.service", "[Unit]\nOnFailure=alert@%N.service\nOnSuccess=alert@%N.service a.service\n",
         "alert@job.service "},
        {"a@1.service",
         "[Unit]\nWants=%p-log@%i.service \\\n  b@2.service\\\n\tc@3.socket\nRequires=\"d@4.mount\"\n",
         "a-log@1.service b@2.service c@3.socket d@4.mount "},
        {"a.service",
         "[Unit]\nBindsTo=b@x-y\\x2dz.service\nUpholds=c@1.service\n[Service]\nSockets=d@1.socket\n",
         "b@x-y\\x2dz.service c@1.service d@1.socket "},
        /* Nothing is started by these. */
        {"a.service",
         "[Unit]\nAfter=b@1.service\nRequisite=c@1.service\nConflicts=d@1.service\nPartOf=e@1.service\n", ""},
        {"a.service", "[X-Fleet]\nMachineOf=b@1.service\n[Install]\nWantedBy=c@1.service\n", ""},
        {"a.service", "[Unit]\nWants=b@%H.service c@ d@1\n", ""},
        /* What a unit triggers. */
        {"a.socket", "[Socket]\nAccept=yes\n", "a@.service "},
        {"a@1.socket", "[Socket]\nAccept=Y\n", "a@.service "},
        {"a@1.socket", "[Socket]\nAccept=yes\nAccept=no\n", "a@1.service "},
        {"a@1.socket", "[Socket]\nService=b@%i.service\n", "b@1.service "},
        {"a@1.timer", "[Timer]\nOnCalendar=daily\n", "a@1.service "},
        {"a@1.timer", "[Timer]\nUnit=b.service\n", ""},
        {"a@1.path", "[Path]\nPathExists=/x\n", "a@1.service "},
        {"a.timer", "[Timer]\nOnCalendar=daily\n", ""},
        /* A template's own: whose instance is not known yet. */
        {"a@.service", "[Unit]\nOnFailure=alert@%n.service b@%i.service\n",
         "alert@a@.service.service b@.service "},
    };

    for (size_t i = 0; i < ARRAY_SIZE(table); i++) {
        _cleanup_(freep) char *found = find(table[i].name, table[i].text);

        assert_string_equal(found, table[i].found);
    }
}

static void test_limits(void **state)
{
    _cleanup_(strbuf_done) struct strbuf text = {0};
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    struct strlist found = {0};

    strbuf_add(&text, "[Unit]\nWants=");
    for (int i = 0; i < UNIT_FILE_SIZE_MAX / 3; i++)
        strbuf_add(&text, "%n"); /* Would be 20 MB, replaced. */
    for (unsigned i = 0; i < 2 * INSTANCES_MAX; i++)
        strbuf_addf(&text, " a@%u.service", i);
    strbuf_add(&text, "\n");
    assert_int_equal(unit_file_parse(text.text, text.size, &file, NULL), 0);
    instances_find(file, "a.service", &found);
    assert_int_equal(found.count, INSTANCES_MAX);
    assert_string_equal(found.items[0], "a@0.service");
    strlist_done(&found);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_find),
        cmocka_unit_test(test_limits),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
