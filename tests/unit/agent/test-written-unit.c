/* SPDX-License-Identifier: Apache-2.0 */
/* The files that the agent derives from a stored unit file: the written unit, and those of its helpers. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "fleetd/agent/prepare/helper_unit.h"
#include "fleetd/agent/prepare/written_unit.h"

#define STORED "[Service]\nExecStart=%Y/web 100%%Y %i\nEnvironment=A=own\n"

static char *render(const struct written_unit *unit, const char *text, const char *tokens)
{
    _cleanup_(strlist_done) struct strlist list = {0};
    char *written = NULL;

    strlist_add_split(&list, tokens, ' ');
    assert_int_equal(written_unit_render(unit, text, strlen(text), &list, &written, NULL), 0);
    return written;
}

static struct unit_file *parse(const char *text)
{
    struct unit_file *file = NULL;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    return file;
}

static void a_unit_without_additions_is_written_as_stored(void **state)
{
    _cleanup_(freep) char *written = render(&(struct written_unit){0}, STORED, "");

    assert_string_equal(written, STORED);
}

static void additions_surround_the_own_options(void **state)
{
    _cleanup_(written_unit_done) struct written_unit unit = {0};
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(freep) char *written = NULL, *flat = NULL;

    written_unit_set_directory(&unit, "/files");
    written_unit_add(&unit, "Service", "Environment", "A=%s", "%Y/last");
    written_unit_add_default(&unit, "Service", "Environment", "A=first");
    written = render(&unit, STORED, "");
    file = parse(written);
    flat = unit_file_serialize(file, NULL);
    assert_string_equal(flat, "[Service]\nEnvironment=A=first\nExecStart=/files/web 100%%Y %i\n"
                              "Environment=A=own\nEnvironment=A=/files/last\n");
}

static void the_header_names_the_revision_until_the_file_is_edited(void **state)
{
    _cleanup_(freep) char *written = render(&(struct written_unit){0}, STORED, "files:1 ports:2");
    _cleanup_(strlist_done) struct strlist tokens = {0};
    char stored[UNIT_HASH_SIZE], found[UNIT_HASH_SIZE];

    unit_hash(STORED, strlen(STORED), stored);
    written_unit_hash(written, strlen(written), found);
    assert_string_equal(found, stored);
    written_unit_tokens(written, strlen(written), &tokens);
    assert_int_equal(tokens.count, 2);
    assert_string_equal(tokens.items[1], "ports:2");

    *strstr(written, "own") = 'O';
    written_unit_hash(written, strlen(written), found);
    assert_string_not_equal(found, stored);
}

static void bad_additions_are_refused(void **state)
{
    _cleanup_(written_unit_done) struct written_unit two_lines = {0}, large = {0};
    const struct strlist none = {0};
    char *written = NULL;

    written_unit_add(&two_lines, "Service", "Environment", "A=1\nUser=root");
    assert_true(written_unit_render(&two_lines, STORED, strlen(STORED), &none, &written, NULL) < 0);
    written_unit_add(&large, "Service", "Environment", "A=%0*d", UNIT_FILE_SIZE_MAX - 100, 0);
    assert_true(written_unit_render(&large, STORED, strlen(STORED), &none, &written, NULL) < 0);
    assert_null(written);
}

#define SERVICE                                                                                        \
    "[Service]\nExecStart=/web\nDynamicUser=yes\nEnvironment=A=%p\nStateDirectory=web\n"               \
    "RuntimeDirectory=web\nStandardOutput=truncate:/log\nWorkingDirectory=/srv\n[Install]\nWantedBy=x" \
    "\n[X-Fleet]\nExecPrepare=/pull %n %i %j\nExecPrepare=-/check\n"

static void commands_get_the_identity_and_nothing_that_the_old_revision_uses(void **state)
{
    _cleanup_(unit_file_freep) struct unit_file *file = parse(SERVICE);
    _cleanup_(freep) char *text = helper_unit_for_commands("my-web@1.service", file, NULL, true);

    assert_non_null(strstr(text,
                           "User=my-web\nWorkingDirectory=-/srv\nDynamicUser=yes\nEnvironment=A=my-web\n"
                           "StateDirectory=web\nExecStart=/pull my-web@1.service %i web\n"
                           "ExecStart=-/check\n"));
    assert_null(strstr(text, "RuntimeDirectory"));
    assert_null(strstr(text, "truncate"));
    assert_null(strstr(text, "WantedBy"));
}

static void another_user_gets_no_state_directory(void **state)
{
    _cleanup_(unit_file_freep) struct unit_file *file = parse(SERVICE),
                                                *other = parse(SERVICE "[Service]\nUser=other\n");
    _cleanup_(freep) char *changed = helper_unit_for_commands("web.service", file, NULL, false),
                          *unnamed = helper_unit_for_commands("web.v2.service", file, NULL, true);

    assert_true(helper_unit_keeps_user(file, file));
    assert_false(helper_unit_keeps_user(file, other));
    assert_null(strstr(changed, "StateDirectory"));
    assert_null(strstr(unnamed, "StateDirectory"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_unit_without_additions_is_written_as_stored),
        cmocka_unit_test(additions_surround_the_own_options),
        cmocka_unit_test(the_header_names_the_revision_until_the_file_is_edited),
        cmocka_unit_test(bad_additions_are_refused),
        cmocka_unit_test(commands_get_the_identity_and_nothing_that_the_old_revision_uses),
        cmocka_unit_test(another_user_gets_no_state_directory),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
