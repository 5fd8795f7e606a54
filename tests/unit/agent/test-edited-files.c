/* SPDX-License-Identifier: Apache-2.0 */
/* Tests unit files that somebody on the host has changed. The agent has one unit "x.service" with a file
 * in a directory of the test, no loop, and no systemd. */
#include <config.h>

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/agent/files/edited_files.h"
#include "fleetd/agent/files/on_disk.h"
#include "fleetd/agent/local_unit.h"

#define OURS   "[Service]\nEnvironment=V=3\n"
#define EDITED "[Service]\nEnvironment=V=X\n"

struct world {
    struct agent agent;
    struct local_unit *unit;
};

/* With a later mtime, even if the test is fast. */
static void put(const struct world *w, const char *text)
{
    assert_int_equal(agent_files_write(w->agent.directory_fd, "x.service", text, strlen(text), false, NULL),
                     0);
}

static void says(const struct world *w, const char *text)
{
    char found[256] = "";
    _cleanup_(closep) int fd = openat(w->agent.directory_fd, "x.service", O_RDONLY | O_NOFOLLOW);

    assert_true(fd >= 0);
    assert_true(read(fd, found, sizeof found - 1) >= 0);
    assert_string_equal(found, text);
}

/* The unit is running, and everything is as desired. */
static int set_up(void **state)
{
    struct world *w = NEW0(struct world);
    char top[] = "/tmp/test-agent-edit-XXXXXX";

    assert_non_null(mkdtemp(top));
    w->agent.directory = xstrdup(top);
    assert_int_equal(agent_files_open(top, &w->agent.directory_fd, NULL), 0);
    w->agent.closing = true; /* It has no loop. */
    w->agent.records.fd = -1;
    w->unit = agent_unit_new(&w->agent, "x.service");
    w->unit->desired = AGENT_DESIRED_LAUNCHED;
    w->unit->generation = w->unit->record.generation = w->unit->record.asked = 1;
    w->unit->link.exists = w->unit->record.launched = true;
    w->unit->written = revision_get(&w->agent.revisions, NULL, OURS, strlen(OURS));
    memcpy(w->unit->hash, w->unit->written->hash, sizeof w->unit->hash);
    memcpy(w->unit->record.hash, w->unit->written->hash, sizeof w->unit->hash);
    agent_unit_set_states(&w->agent, w->unit, "loaded", NULL, NULL);
    agent_unit_set_states(&w->agent, w->unit, NULL, "active", NULL);
    put(w, OURS);
    *state = w;
    return 0;
}

static int tear_down(void **state)
{
    struct world *w = *state;
    _cleanup_(freep) char *command = xasprintf("rm -r %s", w->agent.directory);
    int r = system(command);

    agent_unit_free(&w->agent, w->unit);
    strbuf_done(&w->agent.records.pending);
    close(w->agent.directory_fd);
    free(w->agent.directory);
    free(w);
    return r;
}

static enum agent_op looks_after_a_reload(struct world *w)
{
    struct agent_facts facts;

    w->unit->edits.must_check = true;
    agent_edit_check(&w->agent, w->unit);
    facts = agent_facts(w->unit);
    return agent_plan_unit(&facts);
}

static void test_nothing_has_changed(void **state)
{
    struct world *w = *state;
    struct stat before, after;

    assert_int_equal(looks_after_a_reload(w), AGENT_OP_NONE);
    put(w, OURS); /* Another mtime, but the same content. */
    assert_int_equal(fstatat(w->agent.directory_fd, "x.service", &before, 0), 0);
    assert_int_equal(looks_after_a_reload(w), AGENT_OP_NONE);
    assert_int_equal(fstatat(w->agent.directory_fd, "x.service", &after, 0), 0);
    assert_memory_equal(&before.st_ctim, &after.st_ctim, sizeof before.st_ctim);
}

/* The cluster's content is there again, systemd must load it, and the running process is not restarted. */
static void test_an_edit_is_undone(void **state)
{
    struct world *w = *state;

    assert_int_equal(looks_after_a_reload(w), AGENT_OP_NONE);
    put(w, EDITED);
    assert_int_equal(looks_after_a_reload(w), AGENT_OP_RELOAD);
    says(w, OURS);
    w->unit->link.stale = AGENT_STALE_NO;
    agent_unit_prepared(&w->agent, w->unit);
    assert_int_equal(looks_after_a_reload(w), AGENT_OP_NONE); /* After the agent's own reload. */
    assert_false(w->unit->record.restart);
}

static void test_without_a_reload(void **state)
{
    struct world *w = *state;

    put(w, EDITED);
    assert_int_equal(agent_edit_undo(&w->agent, w->unit, NULL), 1);
    says(w, OURS);
    agent_edit_note_start(&w->agent, w->unit, ACTIVE_STATE_DEACTIVATING);
    agent_unit_set_states(&w->agent, w->unit, NULL, "deactivating", NULL);
    agent_edit_note_start(&w->agent, w->unit, ACTIVE_STATE_ACTIVE);
    assert_false(w->unit->record.restart); /* systemd has never loaded the other content. */
    assert_int_equal(agent_edit_undo(&w->agent, w->unit, NULL), 0);
}

/* A process that was started between the two reloads has another content; an older one has not. */
static void test_what_began_from_an_edit_is_restarted(void **state)
{
    struct world *w = *state;

    put(w, EDITED);
    w->unit->record.restarting = 1; /* An earlier restart, which is done. */
    assert_int_equal(looks_after_a_reload(w), AGENT_OP_RELOAD);
    agent_edit_note_start(&w->agent, w->unit, ACTIVE_STATE_ACTIVE);
    assert_false(w->unit->record.restart);
    agent_unit_set_states(&w->agent, w->unit, NULL, "deactivating", NULL);
    agent_edit_note_start(&w->agent, w->unit, ACTIVE_STATE_ACTIVE);
    agent_unit_set_states(&w->agent, w->unit, NULL, "active", NULL);
    assert_true(w->unit->record.restart);
    assert_int_equal(w->unit->record.restarting, 0);
    w->unit->link.stale = AGENT_STALE_NO;
    agent_unit_prepared(&w->agent, w->unit);
    assert_int_equal(looks_after_a_reload(w), AGENT_OP_RESTART);
}

static void test_an_edit_that_systemd_ignores(void **state)
{
    struct world *w = *state;

    put(w, OURS "[X-Fleet]\nGlobal=yes\n");
    assert_int_equal(looks_after_a_reload(w), AGENT_OP_RELOAD);
    says(w, OURS);
    agent_unit_set_states(&w->agent, w->unit, NULL, "inactive", NULL);
    agent_edit_note_start(&w->agent, w->unit, ACTIVE_STATE_ACTIVE);
    assert_false(w->unit->record.restart);
}

static void test_another_kind_of_file(void **state)
{
    struct world *w = *state;
    const int fd = w->agent.directory_fd;

    assert_int_equal(unlinkat(fd, "x.service", 0), 0);
    assert_int_equal(looks_after_a_reload(w), AGENT_OP_NONE); /* systemd reports it. */
    assert_int_equal(symlinkat("/dev/zero", fd, "x.service"), 0);
    assert_int_equal(looks_after_a_reload(w), AGENT_OP_RELOAD);
    says(w, OURS);
    w->unit->link.stale = AGENT_STALE_NO;

    assert_int_equal(unlinkat(fd, "x.service", 0), 0);
    assert_int_equal(mkdirat(fd, "x.service", 0755), 0);
    assert_int_equal(looks_after_a_reload(w),
                     AGENT_OP_NONE); /* It cannot be replaced: nothing waits for it. */
    assert_true(w->unit->edits.is_logged);
    assert_true(agent_edit_undo(&w->agent, w->unit, NULL) < 0);
    assert_int_equal(unlinkat(fd, "x.service", AT_REMOVEDIR), 0);
    put(w, EDITED);
    assert_int_equal(looks_after_a_reload(w), AGENT_OP_RELOAD);
    assert_false(w->unit->edits.is_logged);
    says(w, OURS);
}

/* fleetd has just started, without a leader: only the content that systemd has loaded is known to be the
 * cluster's. */
static void test_nobody_says_what_is_wanted(void **state)
{
    struct world *w = *state;

    w->unit->desired = AGENT_DESIRED_UNKNOWN;
    w->unit->state.known = true;
    strcpy(w->unit->record.hash, "another");
    put(w, EDITED);
    assert_int_equal(looks_after_a_reload(w), AGENT_OP_NONE);
    says(w, EDITED);
    memcpy(w->unit->record.hash, w->unit->written->hash, sizeof w->unit->record.hash);
    assert_int_equal(looks_after_a_reload(w), AGENT_OP_NONE);
    says(w, OURS);
}

/* The drop-in binds the unit to its lease: a missing one is written again, too. */
static void test_its_drop_in(void **state)
{
    struct world *w = *state;
    _cleanup_(freep) char *path = xasprintf("%s/x.service.d/50-fleet.conf", w->agent.directory);

    w->agent.dropin_directory = w->agent.directory;
    w->unit->dropin = (struct agent_dropin){.token = 7, .stop_ms = 1000};
    w->unit->token = 7;
    w->unit->stop_ms = 1000;
    assert_int_equal(agent_dropin_write(w->agent.directory, "x.service", &w->unit->dropin, NULL), 0);
    assert_int_equal(looks_after_a_reload(w), AGENT_OP_NONE);
    assert_int_equal(truncate(path, 40), 0);
    assert_int_equal(looks_after_a_reload(w), AGENT_OP_RELOAD);
    w->unit->link.stale = AGENT_STALE_NO;
    assert_int_equal(looks_after_a_reload(w), AGENT_OP_NONE);
    assert_int_equal(unlink(path), 0);
    assert_int_equal(looks_after_a_reload(w), AGENT_OP_RELOAD);
    assert_int_equal(access(path, F_OK), 0);
}

/* As a user who cannot write the directories, also if the test runs as root. */
static enum agent_op writes_without_privileges(struct world *w)
{
    const uid_t uid = geteuid();
    struct agent_facts facts;
    uv_loop_t loop;

    if (uid == 0 && seteuid(65534) < 0)
        skip();
    assert_int_equal(uv_loop_init(&loop), 0);
    w->agent.loop = &loop;
    uv_timer_init(&loop, &w->agent.retry);
    agent_units_write(&w->agent, &w->unit, 1);
    assert_int_equal(seteuid(uid), 0);
    uv_close((uv_handle_t *)&w->agent.retry, NULL);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&loop), 0);
    w->agent.loop = NULL;
    agent_unit_reset_retry(w->unit);
    facts = agent_facts(w->unit);
    return agent_plan_unit(&facts);
}

static void test_no_job_starts_with_an_outdated_drop_in(void **state)
{
    struct world *w = *state;
    _cleanup_(freep) char *path = xasprintf("%s/x.service.d", w->agent.directory);

    w->agent.dropin_directory = w->agent.directory;
    w->unit->generation = 2;
    agent_unit_set_states(&w->agent, w->unit, NULL, "inactive", NULL);
    umask(022);
    for (unsigned has_same_content = 0; has_same_content < 2; has_same_content++) {
        w->unit->is_noted = true;
        w->unit->launch = has_same_content ? 2 : 1;
        w->unit->dropin = (struct agent_dropin){.job = 1, .notes = "/notes"};
        memcpy(w->unit->dropin.hash, w->unit->hash, sizeof w->unit->hash);
        if (!has_same_content)
            memset(w->unit->dropin.hash, '0', 8);
        assert_int_equal(agent_dropin_write(w->agent.directory, "x.service", &w->unit->dropin, NULL), 0);
        assert_int_equal(chmod(w->agent.directory, 0555), 0);
        assert_int_equal(chmod(path, 0555), 0);
        assert_int_equal(writes_without_privileges(w), AGENT_OP_WRITE);
        assert_non_null(strstr(w->unit->error.text, "50-fleet.conf: Permission denied"));
        assert_int_equal(chmod(path, 0777), 0); /* The drop-in can go, but no recorder can be written. */
        assert_int_equal(writes_without_privileges(w), AGENT_OP_RELOAD);
        assert_int_equal(agent_dropin_read(w->agent.directory, "x.service").job, 0);
        assert_int_equal(chmod(w->agent.directory, 0755), 0);
    }
}

static void test_a_template(void **state)
{
    struct world *w = *state;

    agent_templates_add_installed(&w->agent, "x@.service", OURS, strlen(OURS));
    assert_int_equal(agent_files_write(w->agent.directory_fd, "x@.service", OURS, strlen(OURS), false, NULL),
                     0);
    w->agent.templates.check_edits = true;
    agent_templates_step(&w->agent);
    assert_false(w->agent.templates.stale);
    assert_int_equal(
        agent_files_write(w->agent.directory_fd, "x@.service", EDITED, strlen(EDITED), false, NULL), 0);
    agent_templates_step(&w->agent);
    assert_false(w->agent.templates.stale); /* Without a reload. */
    w->agent.templates.check_edits = true;
    agent_templates_step(&w->agent);
    assert_true(w->agent.templates.stale);
    assert_true(
        agent_files_mean_the_same(w->agent.directory_fd, "x@.service", revision_file(w->unit->written)));
    agent_templates_done(&w->agent);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_nothing_has_changed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_an_edit_is_undone, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_without_a_reload, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_what_began_from_an_edit_is_restarted, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_an_edit_that_systemd_ignores, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_another_kind_of_file, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_nobody_says_what_is_wanted, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_its_drop_in, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_no_job_starts_with_an_outdated_drop_in, set_up, tear_down),
        cmocka_unit_test_setup_teardown(test_a_template, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
