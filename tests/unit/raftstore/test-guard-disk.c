/* SPDX-License-Identifier: Apache-2.0 */
/* The guard with raft_uv and a real directory. There is one server, which leads at once. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>

#include <cmocka.h>
#include <raft/uv.h>
#include <uv.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "raftstore/progress_file.h"
#include "raftstore/raft/guard.h"
#include "raftstore/raft/transport.h"
#include "tests/unit/support/deadline.h"

#define SERVER_ID 7

struct replica {
    char directory[64];
    bool guarded;
    uv_loop_t loop;
    struct raft_uv_transport transport;
    struct transport *net;
    struct raft_io io;
    struct raft_fsm fsm;
    struct raft raft;
    struct guard guard;
    bool closed;

    unsigned applied;      /* Commands that the state machine has applied. */
    unsigned acknowledged; /* Callbacks with status 0. */
    unsigned answered;
    bool ready;
    const char *fatal;
    int fatal_status;
};

/* ---- a state machine that counts ---- */

static int fsm_apply(struct raft_fsm *fsm, const struct raft_buffer *buffer, void **result)
{
    struct replica *replica = fsm->data;

    replica->applied++;
    *result = NULL;
    return 0;
}

static int fsm_snapshot(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *count)
{
    return RAFT_BUSY;
}

static int fsm_restore(struct raft_fsm *fsm, struct raft_buffer *buffer)
{
    return RAFT_MALFORMED;
}

static void on_fatal(void *data, const char *what, int status)
{
    struct replica *replica = data;

    replica->fatal = what;
    replica->fatal_status = status;
}

static void on_role(void *data, int old_role, int new_role, raft_term term)
{
}

static void on_ready(void *data, raft_term term)
{
    struct replica *replica = data;

    replica->ready = true;
}

/* ---- a server's life ---- */

static void replica_init(struct replica *replica)
{
    static const struct guard_callbacks callbacks = {
        .on_fatal = on_fatal, .on_role = on_role, .on_ready = on_ready};
    char directory[sizeof replica->directory];
    bool guarded = replica->guarded;

    memcpy(directory, replica->directory, sizeof directory);
    *replica = (struct replica){.guarded = guarded};
    memcpy(replica->directory, directory, sizeof directory);
    transport_null_transport(&replica->transport);
    replica->fsm = (struct raft_fsm){
        .version = 1, .data = replica, .apply = fsm_apply, .snapshot = fsm_snapshot, .restore = fsm_restore};
    assert_int_equal(uv_loop_init(&replica->loop), 0);
    assert_int_equal(raft_uv_init(&replica->io, &replica->loop, directory, &replica->transport), 0);
    raft_uv_set_segment_size(&replica->io, 1024 * 1024);
    /* Nothing is sent, but raft_uv does not close safely without the transport. */
    replica->net = transport_new(&replica->loop, NULL, &(struct transport_callbacks){0}, NULL);
    transport_install(replica->net, &replica->io);
    if (guarded)
        guard_init(&replica->guard, &replica->raft, &replica->io, &callbacks, replica);
    assert_int_equal(raft_init(&replica->raft, guarded ? guard_io(&replica->guard) : &replica->io,
                               &replica->fsm, SERVER_ID, "here"),
                     0);
    raft_compat_set_capacity_threshold(&replica->raft, 512); /* Segments are small in this test. */
}

static void on_close(struct raft *raft)
{
    struct replica *replica = CONTAINER_OF(raft, struct replica, raft);

    transport_free(replica->net);
    raft_uv_close(&replica->io);
    replica->closed = true;
}

static void replica_wait_closed(struct replica *replica)
{
    uv_run(&replica->loop, UV_RUN_DEFAULT);
    assert_true(replica->closed);
    assert_int_equal(uv_loop_close(&replica->loop), 0);
    if (replica->guarded)
        guard_done(&replica->guard);
}

static void replica_done(struct replica *replica)
{
    raft_close(&replica->raft, on_close);
    replica_wait_closed(replica);
}

static void replica_create(struct replica *replica, bool guarded)
{
    struct raft_configuration configuration;

    replica->guarded = guarded;
    strcpy(replica->directory, "/tmp/fleet-guard-XXXXXX");
    assert_non_null(mkdtemp(replica->directory));
    replica_init(replica);
    raft_configuration_init(&configuration);
    assert_int_equal(raft_configuration_add(&configuration, SERVER_ID, "here", RAFT_VOTER), 0);
    assert_int_equal(raft_bootstrap(&replica->raft, &configuration), 0);
    raft_configuration_close(&configuration);
    assert_int_equal(raft_start(&replica->raft), 0);
}

static void replica_wipe(struct replica *replica)
{
    DIR *dir = opendir(replica->directory);
    const struct dirent *entry;

    assert_non_null(dir);
    while ((entry = readdir(dir)) != NULL)
        unlinkat(dirfd(dir), entry->d_name, 0);
    closedir(dir);
    assert_int_equal(rmdir(replica->directory), 0);
}

/* libraft's tick wakes the loop. */
#define RUN_UNTIL(replica, condition)                        \
    do {                                                     \
        uint64_t _end = uv_hrtime() / 1000000 + DEADLINE_MS; \
                                                             \
        while (!(condition)) {                               \
            assert_true(uv_hrtime() / 1000000 < _end);       \
            uv_run(&(replica)->loop, UV_RUN_ONCE);           \
        }                                                    \
    } while (0)

static void on_applied(struct raft_apply *request, int status, void *result)
{
    struct replica *replica = request->data;

    replica->answered++;
    if (status == 0)
        replica->acknowledged++;
    free(request);
}

static void replica_submit(struct replica *replica, size_t size)
{
    struct raft_apply *request = NEW0(struct raft_apply);
    struct raft_buffer buffer = {.base = raft_calloc(1, size + 8), .len = size};

    request->data = replica;
    if (raft_apply(&replica->raft, request, &buffer, 1, on_applied) != 0) {
        raft_free(buffer.base);
        free(request);
        replica->answered++;
    }
}

/* Applies one command and waits for the answer. */
static void replica_apply(struct replica *replica, size_t size)
{
    unsigned before = replica->answered;

    replica_submit(replica, size);
    RUN_UNTIL(replica, replica->answered > before);
}

/* ---- tests ---- */

/* Whether a start finds fewer entries than were acknowledged. Runs in a child process, because libraft 0.15
 * leaks memory here (f40cfd0). */
static bool has_forgotten(struct replica *replica, unsigned acknowledged)
{
    bool forgotten;
    int fds[2];
    pid_t pid;

    assert_int_equal(pipe(fds), 0);
    pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        replica_init(replica);
        forgotten = raft_start(&replica->raft) != 0 || replica->applied < acknowledged;
        _exit(write(fds[1], &forgotten, sizeof forgotten) < 0);
    }
    close(fds[1]);
    assert_int_equal(read(fds[0], &forgotten, sizeof forgotten), sizeof forgotten);
    close(fds[0]);
    assert_int_equal(waitpid(pid, NULL, 0), pid);
    return forgotten;
}

/* A command of 13 bytes is acknowledged. At the next start, that command and all later ones are gone. The
 * guard refuses such a command: see odd_command and odd_entry in test-guard.c. */
static void bare_odd_command_is_forgotten(void **state)
{
    if (!RAFT_COMPAT_IS_015)
        skip(); /* 0.22 crashes at once. */
    for (int odd = 0; odd <= 1; odd++) {
        struct replica replica;
        unsigned acknowledged;

        replica_create(&replica, false);
        for (int i = 0; i < 10; i++)
            replica_apply(&replica, odd && i == 5 ? 13 : 16);
        acknowledged = replica.acknowledged;
        assert_int_equal(acknowledged, 10);
        replica_done(&replica);
        assert_int_equal(has_forgotten(&replica, acknowledged), odd);
        replica_wipe(&replica);
    }
}

static void guarded_everything_is_there_again(void **state)
{
    struct guard_position stored;
    struct replica replica;

    replica_create(&replica, true);
    guard_observe(&replica.guard);
    RUN_UNTIL(&replica, replica.ready);
    for (int i = 0; i < 10; i++)
        replica_apply(&replica, 16);
    stored = guard_stored(&replica.guard);
    assert_int_equal(stored.index, raft_last_index(&replica.raft));
    assert_int_equal(stored.index, 12); /* The configuration, the barrier, and ten commands. */
    replica_done(&replica);

    replica_init(&replica);
    assert_int_equal(raft_start(&replica.raft), 0);
    assert_int_equal(guard_stored(&replica.guard).index, stored.index);
    assert_int_equal(guard_stored(&replica.guard).term, stored.term);
    guard_observe(&replica.guard);
    RUN_UNTIL(&replica, replica.ready);
    assert_int_equal(replica.applied, 10);
    replica_done(&replica);
    replica_wipe(&replica);
}

/* Some writes have no answer when the server closes. */
static void guarded_close_with_writes_in_flight(void **state)
{
    struct replica replica;

    replica_create(&replica, true);
    for (int i = 0; i < 20; i++)
        replica_submit(&replica, 4096);
    replica_done(&replica);
    assert_int_equal(replica.answered, 20);
    assert_int_equal(replica.acknowledged, 0);
    replica_wipe(&replica);
}

/* If the thread pool renames the open segment before the loop runs again, raft_uv calls back twice. */
static void guarded_close_with_a_stalled_loop(void **state)
{
    struct replica replica;

    replica_create(&replica, true);
    guard_observe(&replica.guard);
    RUN_UNTIL(&replica, replica.ready);
    raft_close(&replica.raft, on_close);
    uv_sleep(500);
    replica_wait_closed(&replica);
    replica_wipe(&replica);
}

static void set_file_limit(rlim_t bytes)
{
    struct rlimit limit;

    signal(SIGXFSZ, SIG_IGN);
    assert_int_equal(getrlimit(RLIMIT_FSIZE, &limit), 0);
    limit.rlim_cur = bytes;
    assert_int_equal(setrlimit(RLIMIT_FSIZE, &limit), 0);
}

/* The next segment cannot be created. Without the guard, a leader crashes (docs/design/consensus.md §6). */
static void guarded_full_disk(void **state)
{
    struct replica replica;

    if (!RAFT_COMPAT_IS_015)
        skip(); /* 0.22 retries for ever, with the wrong timer and in the wrong memory (uv_append.c). */
    replica_create(&replica, true);
    guard_observe(&replica.guard);
    RUN_UNTIL(&replica, replica.ready);
    set_file_limit(64 * 1024);
    for (int i = 0; i < 1000 && replica.fatal == NULL; i++) {
        replica_submit(&replica, 64 * 1024);
        uv_run(&replica.loop, UV_RUN_ONCE);
    }
    set_file_limit(RLIM_INFINITY);
    assert_string_equal(replica.fatal, "cannot write to the log");
    assert_int_not_equal(replica.fatal_status, 0);
    assert_false(guard_is_ready(&replica.guard));
    replica_done(&replica);
    replica_wipe(&replica);
}

/* Reads the state that the progress file is compared with. */
static struct progress_file_state look(struct replica *replica)
{
    struct guard_position stored = guard_stored(&replica->guard);
    struct progress_file_state found = {
        .server_id = SERVER_ID, .term = raft_compat_term(&replica->raft), .last_index = stored.index};

    assert_int_equal(progress_file_inspect(replica->directory, &found, NULL), 0);
    return found;
}

/* An older state of the directory is restored: its last segment is missing. */
static void guarded_lost_segment_is_noticed(void **state)
{
    struct replica replica;
    struct progress_file_state found;
    struct progress_file file = {.server_id = SERVER_ID};
    _cleanup_(freep) char *segment = NULL;
    struct err err;

    replica_create(&replica, true);
    RUN_UNTIL(&replica, (guard_observe(&replica.guard), replica.ready));
    replica_apply(&replica, 16);
    replica_done(&replica); /* This leaves the segment 1-3. */

    replica_init(&replica);
    assert_int_equal(raft_start(&replica.raft), 0);
    guard_observe(&replica.guard);
    RUN_UNTIL(&replica, replica.ready);
    replica_apply(&replica, 16);
    found = look(&replica);
    assert_true(found.has_log && found.has_metadata);
    file.term = found.term;
    file.committed = found.last_index;
    assert_int_equal(progress_file_write(replica.directory, &file, NULL), 0);
    replica_done(&replica); /* This leaves the segment 4-5. */

    segment = xasprintf("%s/%016d-%016d", replica.directory, 4, 5);
    assert_int_equal(unlink(segment), 0);
    replica_init(&replica);
    assert_int_equal(raft_start(&replica.raft), 0); /* libraft accepts the directory. */
    found = look(&replica);
    assert_int_equal(progress_file_read(replica.directory, &file, NULL), 0);
    assert_int_equal(progress_file_check(&file, &found, replica.directory, &err), -ESTALE);
    assert_non_null(strstr(err.text, "ends at 3 but had reached 5: this disk went back in time"));
    replica_done(&replica);
    replica_wipe(&replica);
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(bare_odd_command_is_forgotten),
        cmocka_unit_test(guarded_everything_is_there_again),
        cmocka_unit_test(guarded_close_with_writes_in_flight),
        cmocka_unit_test(guarded_close_with_a_stalled_loop),
        cmocka_unit_test(guarded_full_disk),
        cmocka_unit_test(guarded_lost_segment_is_noticed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
