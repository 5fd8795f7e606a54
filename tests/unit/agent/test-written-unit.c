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
#include "fleetd/agent/sandbox.h"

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

/* The service for the group of commands that begins with 'first'. */
static char *commands_of(const char *unit, const struct unit_file *file, size_t first, bool keeps_user)
{
    _cleanup_(strlist_done) struct strlist commands = {0};

    helper_unit_find_commands(file, first, &commands);
    return helper_unit_for_commands(unit, file, &commands, NULL, keeps_user, false);
}

static void commands_get_the_identity_and_nothing_that_the_old_revision_uses(void **state)
{
    _cleanup_(unit_file_freep) struct unit_file *file = parse(SERVICE);
    _cleanup_(freep) char *text = commands_of("my-web@1.service", file, 0, true);

    assert_non_null(strstr(text, "DynamicUser=yes\nEnvironment=A=my-web\nStateDirectory=web\n"));
    assert_non_null(strstr(
        text, "WorkingDirectory=-/srv\nUser=my-web\nRuntimeDirectory=\nRuntimeDirectory=\"web.prepare\"\n"));
    assert_non_null(strstr(text, "ExecStart=/pull my-web@1.service %i web\nExecStart=-/check\n"));
    assert_null(strstr(text, "ExecStart=/web"));
    assert_null(strstr(text, "truncate"));
    assert_null(strstr(text, "WantedBy"));
}

static void commands_get_every_option_of_the_sandbox_unless_they_have_a_plus(void **state)
{
    static const struct {
        const char *section, *line;
        bool confined, lifted;
    } cases[] = {
        {"Service", "CapabilityBoundingSet=", true, false},
        {"Service", "ProtectionOfTheFuture=yes", true, false},
        {"Service", "ExecPaths=/usr", true, false},
        {"Service", "RootDirectory=/jail", true, false},
        {"Service", "RootDirectory=/jail\nRootDirectoryStartOnly=yes", false, false},
        {"Service", "IPAddressDeny=any", true, false},
        {"Service", "MemoryMax=1G", true, false},
        {"Unit", "JoinsNamespaceOf=vpn.service", true, false},
        {"Socket", "ProtectSystem=strict", true, false},
        {"Socket", "User=a", true, true},
        {"Service", "LoadCredential=a:/b", true, true},
        {"Service", "LogsDirectory=a", true, true},
        {"Socket", "ListenStream=80", false, false},
        {"Unit", "Requires=db.service", false, false},
        {"Service", "ExecStopPost=/stop", false, false},
        {"Service", "PIDFile=/run/a.pid", false, false},
        {"Service", "SuccessExitStatus=1", false, false},
        {"Service", "FailureAction=reboot", false, false},
        {"Service", "KillMode=none", false, false},
        {"Service", "RuntimeDirectoryPreserve=yes", false, false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *text = xasprintf(
            "[%s]\n%s\n[X-Fleet]\nExecPrepare=+/a ; /b\nExecPrepare=-+/c\n", cases[i].section, cases[i].line);
        _cleanup_(unit_file_freep) struct unit_file *file = parse(text);
        _cleanup_(freep) char *confined = commands_of("a.service", file, 0, true),
                              *lifted = commands_of("a.service", file, 1, true);

        if ((strstr(confined, cases[i].line) != NULL) != cases[i].confined ||
            (strstr(lifted, cases[i].line) != NULL) != cases[i].lifted)
            fail_msg("%s:\n%s\n%s", cases[i].line, confined, lifted);
        assert_true(str_has_suffix(confined, "\nExecStart=+/a ; /b\n"));
        assert_true(str_has_suffix(lifted, "\nExecStart=-+/c\n") && strstr(lifted, "/a ;") == NULL);
    }
}

static void a_helper_without_the_instance_name_gets_its_value(void **state)
{
    _cleanup_(unit_file_freep) struct unit_file *file =
        parse("[Service]\nUser=%i\n[X-Fleet]\nExecPrepare=/a\n");
    _cleanup_(freep) char *name = xasprintf("%0240d@web.service", 0),
                          *text = commands_of(name, file, 0, true);

    assert_non_null(strstr(text, "User=web\n"));
}

static void roots_podman_reads_no_file_of_another_users_service(void **state)
{
    _cleanup_(unit_file_freep) struct unit_file *file = parse("[Service]\nEnvironmentFile=/srv/env\n");

    assert_true(sandbox_inherits(PROCESS_PODMAN, file, &file->options[0]));
    unit_file_add(file, "Service", "User", "daemon");
    assert_false(sandbox_inherits(PROCESS_PODMAN, file, &file->options[0]));
}

static void another_user_gets_no_state_directory(void **state)
{
    _cleanup_(unit_file_freep) struct unit_file *file = parse(SERVICE),
                                                *other = parse(SERVICE "[Service]\nUser=other\n");
    _cleanup_(freep) char *changed = commands_of("web.service", file, 0, false),
                          *unnamed = commands_of("web.v2.service", file, 0, true);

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
        cmocka_unit_test(commands_get_every_option_of_the_sandbox_unless_they_have_a_plus),
        cmocka_unit_test(a_helper_without_the_instance_name_gets_its_value),
        cmocka_unit_test(roots_podman_reads_no_file_of_another_users_service),
        cmocka_unit_test(another_user_gets_no_state_directory),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
