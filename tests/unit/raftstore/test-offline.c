/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of logs that no fleetd uses. Reading returns everything that was written. A new log is a normal store
 * with the old data and a new server id. */
#include <config.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/times.h"
#include "pki/pki.h"
#include "protocol/backup_file.h"
#include "raftstore/log_view.h"
#include "raftstore/offline.h"
#include "raftstore/registry/addresses.h"
#include "raftstore/registry/clients.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/events/events.h"
#include "raftstore/registry/events/problems.h"
#include "raftstore/registry/files.h"
#include "raftstore/registry/homes/data.h"
#include "raftstore/registry/homes/homes.h"
#include "raftstore/registry/images/digests.h"
#include "raftstore/registry/job_state.h"
#include "raftstore/registry/move/moves.h"
#include "raftstore/registry/notices.h"
#include "raftstore/registry/reboots/reboots.h"
#include "raftstore/registry/releases/undo.h"
#include "raftstore/registry/releases/verdict.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/restore_points/points.h"
#include "raftstore/registry/sites.h"
#include "raftstore/registry/state.h"
#include "tests/unit/support/deadline.h"
#include "tests/unit/support/store-node.h"
#include "tests/unit/support/under-valgrind.h"

struct world {
    uv_loop_t loop;
    uv_timer_t deadline;
    bool expired;
    char directory[64];
    struct node one, two;
    unsigned closed, applied, others;
};

static void on_deadline(uv_timer_t *timer)
{
    ((struct world *)timer->data)->expired = true;
}

#define WAIT(w, condition)                                                     \
    do {                                                                       \
        (w)->expired = false;                                                  \
        uv_update_time((w)->deadline.loop);                                    \
        uv_timer_start(&(w)->deadline, on_deadline, DEADLINE_MS, 0);           \
        while (!(condition) && !(w)->expired)                                  \
            uv_run(&(w)->loop, UV_RUN_ONCE);                                   \
        uv_timer_stop(&(w)->deadline);                                         \
        if (!(condition))                                                      \
            fail_msg("never came true in %u ms: %s", DEADLINE_MS, #condition); \
    } while (0)

static void sink(int priority, const char *message, const char *const *fields)
{
    if (getenv("VERBOSE") != NULL)
        fprintf(stderr, "%s\n", message);
}

static void prepare(struct world *w, struct node *node, uint64_t id)
{
    node->loop = &w->loop;
    node->id = id;
    node->cluster = 7;
    snprintf(node->directory, sizeof node->directory, "%s/%s", w->directory, node == &w->one ? "one" : "two");
    node_listen(node);
}

static int setup(void **state)
{
    struct world *w = NEW0(struct world);

    log_set_sink(sink);
    uv_loop_init(&w->loop);
    uv_timer_init(&w->loop, &w->deadline);
    w->deadline.data = w;
    make_test_directory(w->directory, sizeof w->directory);
    prepare(w, &w->one, 1);
    w->one.bootstrap = true;
    *state = w;
    return 0;
}

static void on_closed(void *data)
{
    ((struct world *)data)->closed++;
}

static void close_node(struct world *w, struct node *node)
{
    unsigned before = w->closed;

    if (node->store != NULL) {
        uv_update_time(&w->loop); /* The store measures its time to close by the loop's clock. */
        node_close(node, on_closed, w);
        WAIT(w, w->closed > before);
    }
    node->store = NULL;
    if (node->port != NULL) {
        before = w->closed;
        port_close(node->port, on_closed, w);
        WAIT(w, w->closed > before);
    }
    node->port = NULL;
}

static int teardown(void **state)
{
    struct world *w = *state;
    int r;

    close_node(w, &w->two);
    close_node(w, &w->one);
    uv_close((uv_handle_t *)&w->deadline, NULL);
    uv_run(&w->loop, UV_RUN_DEFAULT);
    remove_directory(w->directory);
    r = uv_loop_close(&w->loop);
    free(w);
    return r;
}

static void open_node(struct node *node)
{
    struct err err = {0};

    if (node_open(node, &err) < 0)
        fail_msg("%s", err.text);
}

static void on_applied(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                       void *data)
{
    struct world *w = data;

    if (outcome == STORE_APPLIED)
        w->applied++;
    else
        w->others++;
}

/* Writes 'count' units, beginning with number 'first'. */
static void write_units(struct world *w, struct node *node, unsigned first, unsigned count)
{
    w->applied = w->others = 0;
    for (unsigned i = 0; i < count; i++)
        node_propose(node, first + i, 200, on_applied, w);
    WAIT(w, w->applied + w->others == count);
    assert_int_equal(w->applied, count);
}

static int read_log(const struct node *node, struct offline_log *ret, struct err *err)
{
    const uint8_t cluster[CLUSTER_ID_SIZE] = {node->cluster};

    return offline_read(node->directory, cluster, node->id, ret, err);
}

static void assert_units(const struct registry *registry, unsigned count)
{
    assert_int_equal(registry_unit_count(registry), count);
    for (unsigned i = 0; i < count; i++) {
        char name[32];

        snprintf(name, sizeof name, "u%u.service", i);
        assert_non_null(registry_unit(registry, name));
    }
}

/* Begins a new history from a node's log, but does only step 1. */
static uint64_t renew(const struct node *node, uint64_t server_id)
{
    struct offline_log log;
    struct offline_seed seed = {
        .cluster_id = {node->cluster}, .server_id = server_id, .address = node->address};
    struct err err = {0};
    uint64_t version;

    if (read_log(node, &log, &err) < 0)
        fail_msg("%s", err.text);
    registry_renew(log.registry, &(struct registry_renewal){
                                     .history = {1, {5}}, .machine_id = "none", .server_id = server_id});
    version = registry_version(log.registry);
    seed.registry = log.registry;
    seed.index = log.last_index;
    seed.term = log.term + 1;
    if (offline_write(node->directory, &seed, &err) < 0)
        fail_msg("%s", err.text);
    offline_log_done(&log);
    return version;
}

static void fill(struct world *w, unsigned count)
{
    open_node(&w->one);
    WAIT(w, w->one.leads);
    write_units(w, &w->one, 0, count);
    close_node(w, &w->one);
}

static void test_nothing_to_read(void **state)
{
    struct world *w = *state;
    struct offline_log log;
    struct err err = {0};
    char path[200];

    assert_int_equal(read_log(&w->one, &log, &err), -ENOENT);
    assert_int_equal(mkdir(w->one.directory, 0700), 0);
    assert_int_equal(read_log(&w->one, &log, &err), -ENOENT);
    snprintf(path, sizeof path, "%s/raft", w->one.directory);
    assert_int_equal(mkdir(path, 0700), 0);
    assert_int_equal(read_log(&w->one, &log, &err), -ENOENT);
}

static bool has_snapshot(const struct node *node)
{
    _cleanup_(freep) char *path = node_find_file(node, "snapshot-");

    return path != NULL;
}

/* With and without a snapshot, and with entries before and behind it. */
static void test_all_is_read(void **state)
{
    struct world *w = *state;
    struct offline_log log;
    struct err err = {0};
    unsigned written = 0;
    uint64_t last = 0, now = wall_ms();

    w->one.snapshot_log_bytes = 30000;
    for (unsigned round = 0; round < 3; round++) {
        open_node(&w->one);
        WAIT(w, w->one.leads);
        write_units(w, &w->one, written, 100);
        written += 100;
        WAIT(w, round < 2 || has_snapshot(&w->one)); /* It is written in the background. */
        close_node(w, &w->one);
        w->one.leads = false;
        if (read_log(&w->one, &log, &err) < 0)
            fail_msg("%s", err.text);
        assert_units(log.registry, written);
        assert_int_equal(log.server_count, 1);
        assert_int_equal(log.servers[0].id, 1);
        assert_int_equal(log.servers[0].role, SERVER_VOTER);
        assert_string_equal(log.servers[0].address, w->one.address);
        assert_true(log.last_index > last && log.last_term == log.term);
        assert_in_range(log.newest_wall_ms, now - 1000, now + 60000);
        last = log.last_index;
        offline_log_done(&log);
        node_listen(&w->one);
    }
    assert_true(has_snapshot(&w->one));
}

/* Simulates a power cut of a young server: its whole log is in a segment that was never closed. Server 'two'
 * is left like this. */
static void make_an_open_segment(struct world *w)
{
    _cleanup_(freep) char *command = NULL;

    prepare(w, &w->two, 2);
    open_node(&w->one);
    WAIT(w, w->one.leads);
    open_node(&w->two);
    w->applied = w->others = 0;
    store_change_server(w->one.store, 2, w->two.address, SERVER_VOTER, on_applied, w);
    WAIT(w, w->applied + w->others > 0);
    write_units(w, &w->one, 0, 20);
    WAIT(w, registry_unit_count(store_registry(w->two.store)) == 20);
    command = xasprintf("cp -r %s %s/cut", w->two.directory, w->directory);
    assert_int_equal(system(command), 0);
    snprintf(w->two.directory, sizeof w->two.directory, "%s/cut", w->directory);
    assert_null(node_find_file(&w->two, "0"));
    assert_null(node_find_file(&w->two, "snapshot-"));
}

static void test_an_open_segment_is_read(void **state)
{
    struct world *w = *state;
    struct offline_log log;
    struct err err = {0};
    _cleanup_(freep) char *before = NULL, *after = NULL;

    make_an_open_segment(w);
    assert_true(store_directory_has_log(w->two.directory));
    before = directory_sum(w->two.directory);
    if (read_log(&w->two, &log, &err) < 0)
        fail_msg("%s", err.text);
    after = directory_sum(w->two.directory);
    assert_string_equal(before, after); /* The segment is still open. */
    assert_units(log.registry, 20);
    assert_int_equal(log.server_count, 2);
    offline_log_done(&log);
}

/* ---- what reading leaves behind ---- */

static bool is_empty(const char *path)
{
    _cleanup_(closedirp) DIR *dir = opendir(path);
    const struct dirent *entry;

    assert_non_null(dir);
    while ((entry = readdir(dir)) != NULL)
        if (entry->d_name[0] != '.')
            return false;
    return true;
}

/* Runs a function in a process of its own, whose $TMPDIR is 'place'. Returns its exit status when no process
 * has its standard output any more, because a program that reads fleetd's output waits for that. */
static int in_a_process(void (*function)(struct world *w), struct world *w, const char *place)
{
    int ends[2], status;
    char byte;
    pid_t pid;

    assert_true(mkdir(place, 0700) == 0 || errno == EEXIST);
    assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
    pid = fork();
    assert_true(pid >= 0);
    if (pid == 0) {
        int nowhere = open("/dev/null", O_WRONLY | O_CLOEXEC);

        end_without_leaks();
        signal(SIGSEGV, SIG_DFL); /* Otherwise cmocka would continue with the next test. */
        dup2(ends[1], STDOUT_FILENO);
        dup2(nowhere, STDERR_FILENO);
        setenv("TMPDIR", place, 1);
        function(w);
        _exit(EXIT_SUCCESS);
    }
    close(ends[1]);
    assert_int_equal(read(ends[0], &byte, 1), 0);
    close(ends[0]);
    assert_int_equal(waitpid(pid, &status, 0), pid);
    return status;
}

static void read_two(struct world *w)
{
    struct offline_log log;

    _exit(read_log(&w->two, &log, NULL) < 0 ? EXIT_FAILURE : EXIT_SUCCESS);
}

/* The size up to the last entry. The rest of a segment is zeroes. */
static off_t used_size(const char *path)
{
    _cleanup_(closep) int fd = open(path, O_RDONLY | O_CLOEXEC);
    struct stat st;
    off_t size;
    char byte = '\0';

    assert_true(fd >= 0 && fstat(fd, &st) == 0);
    for (size = st.st_size; size > 0 && byte == '\0'; size--)
        assert_int_equal(pread(fd, &byte, 1, size - 1), 1);
    return size;
}

/* libraft 0.15 dies when it reads this log, because it frees memory twice. */
static void test_nothing_is_left_of_a_log_that_kills(void **state)
{
    struct world *w = *state;
    _cleanup_(freep) char *place = xasprintf("%s/tmp", w->directory), *segment = NULL;
    int status;

    make_an_open_segment(w);
    close_node(w, &w->two); /* Nothing runs the loop from now on. */
    close_node(w, &w->one);
    assert_int_equal(in_a_process(read_two, w, place), 0);
    assert_true(is_empty(place));
    segment = node_find_file(&w->two, "open-");
    assert_non_null(segment);
    assert_int_equal(truncate(segment, used_size(segment) - 100), 0);
    status = in_a_process(read_two, w, place);
    assert_true(WIFSIGNALED(status) || WEXITSTATUS(status) != 0);
    assert_true(is_empty(place));
}

static struct log_view *view_of_one(struct world *w)
{
    _cleanup_(freep) char *log = xasprintf("%s/raft", w->one.directory);
    struct log_view *view;

    if (log_view_new(log, &view, NULL) < 0 || is_empty(getenv("TMPDIR")))
        _exit(EXIT_FAILURE);
    return view;
}

static void look(struct world *w)
{
    log_view_free(view_of_one(w));
    _exit(is_empty(getenv("TMPDIR")) ? EXIT_SUCCESS : EXIT_FAILURE);
}

static int signal_to_die_of;

static void look_and_die(struct world *w)
{
    bool all = signal_to_die_of == SIGINT || signal_to_die_of == SIGHUP; /* A terminal sends these. */

    setpgid(0, 0);
    signal(signal_to_die_of, SIG_DFL); /* A shell's background job ignores some signals. */
    view_of_one(w);
    kill(all ? 0 : getpid(), signal_to_die_of);
}

static void test_nothing_is_left_by_who_is_killed(void **state)
{
    static const int signals[] = {SIGKILL, SIGABRT, SIGSEGV, SIGTERM, SIGINT, SIGHUP};
    struct world *w = *state;
    _cleanup_(freep) char *place = xasprintf("%s/tmp", w->directory);

    fill(w, 1);
    assert_int_equal(in_a_process(look, w, place), 0);
    for (size_t i = 0; i < ARRAY_SIZE(signals); i++) {
        int status;

        signal_to_die_of = signals[i];
        status = in_a_process(look_and_die, w, place);
        if (!WIFSIGNALED(status) || WTERMSIG(status) != signals[i])
            fail_msg("signal %d: ended with status 0x%x", signals[i], (unsigned)status);
        assert_true(is_empty(place));
    }
}

static void test_not_ours(void **state)
{
    struct world *w = *state;
    struct offline_log log;
    struct err err = {0};

    fill(w, 1);
    w->one.id = 2;
    assert_int_equal(read_log(&w->one, &log, &err), -EXDEV);
    assert_non_null(strstr(err.text, "belongs to server"));
    w->one.id = 1;
    w->one.cluster = 8;
    assert_int_equal(read_log(&w->one, &log, &err), -EXDEV);
    assert_non_null(strstr(err.text, "belongs to cluster"));
}

/* The new log is a normal store: it leads alone, continues, survives a restart, and sends all its data to
 * other servers. */
static void test_a_new_log_lives(void **state)
{
    struct world *w = *state;
    _cleanup_(freep) char *aside = NULL;
    const uint8_t cluster[CLUSTER_ID_SIZE] = {7};
    struct err err = {0};
    uint64_t version;

    fill(w, 50);
    node_listen(&w->one);
    version = renew(&w->one, 77);
    w->one.id = 77;
    w->one.bootstrap = false;
    w->one.leads = false;
    close_node(w, &w->one);
    assert_int_equal(offline_finish(w->one.directory, cluster, 77, &aside, &err), 1);
    assert_non_null(aside);
    node_listen(&w->one);
    open_node(&w->one);
    assert_units(store_registry(w->one.store), 50);
    assert_int_equal(registry_version(store_registry(w->one.store)), version);
    WAIT(w, w->one.leads);
    write_units(w, &w->one, 50, 10);
    close_node(w, &w->one);
    w->one.leads = false;
    node_listen(&w->one);
    open_node(&w->one);
    WAIT(w, w->one.leads);
    assert_units(store_registry(w->one.store), 60);

    prepare(w, &w->two, 78);
    open_node(&w->two);
    w->applied = 0;
    store_change_server(w->one.store, 78, w->two.address, SERVER_VOTER, on_applied, w);
    WAIT(w, w->applied + w->others > 0);
    assert_int_equal(w->applied, 1);
    WAIT(w, registry_unit_count(store_registry(w->two.store)) == 60);
    assert_int_equal(node_registry_hash(&w->one), node_registry_hash(&w->two));
    assert_true(
        history_equal(registry_history(store_registry(w->two.store)), &(struct cluster_history){1, {5}}));
}

/* A power cut after any step: the old log is valid until the member file has the new id, and then the new
 * log. */
static void test_a_power_cut_in_between(void **state)
{
    struct world *w = *state;
    _cleanup_(freep) char *place = NULL, *away = NULL;

    fill(w, 5);
    node_listen(&w->one);
    renew(&w->one, 77);
    w->one.leads = false;
    open_node(&w->one); /* Step 2 was not done, so everything is as before. */
    WAIT(w, w->one.leads);
    write_units(w, &w->one, 5, 1);
    close_node(w, &w->one);

    node_listen(&w->one);
    renew(&w->one, 78); /* Another attempt replaces the first one. */
    w->one.id = 78;
    w->one.bootstrap = w->one.leads = false;
    open_node(&w->one); /* Step 3 was not done. */
    WAIT(w, w->one.leads);
    assert_units(store_registry(w->one.store), 6);
    close_node(w, &w->one);

    node_listen(&w->one);
    renew(&w->one, 79);
    w->one.id = 79;
    w->one.leads = false;
    place = xasprintf("%s/raft", w->one.directory);
    away = xasprintf("%s/raft.old2", w->one.directory);
    assert_int_equal(rename(place, away), 0); /* Step 4 was not done. */
    open_node(&w->one);
    WAIT(w, w->one.leads);
    assert_units(store_registry(w->one.store), 6);
}

/* The log of an earlier version can be read and continued, and is rewritten over time. */
static void test_a_store_of_the_first_format(void **state)
{
    struct world *w = *state;
    _cleanup_(freep) char *command =
        xasprintf("cp -r %s %s && chmod -R u+w %s", SOURCE_DIR "/tests/data/store-1", w->one.directory,
                  w->one.directory);
    const struct registry_machine *machine;
    const struct registry_unit *unit;
    struct offline_log log;
    struct err err = {0};

    assert_int_equal(system(command), 0);
    if (read_log(&w->one, &log, &err) < 0)
        fail_msg("%s", err.text);
    assert_int_equal(log.last_index, 118);
    assert_int_equal(registry_unit_count(log.registry), 111);
    offline_log_done(&log);

    w->one.bootstrap = false;
    w->one.snapshot_log_bytes = 10000;
    open_node(&w->one);
    WAIT(w, w->one.leads);
    assert_int_equal(registry_version(store_registry(w->one.store)), 115);
    assert_int_equal(registry_setting_number(store_registry(w->one.store), SETTING_VOTERS), 5);
    assert_int_equal(registry_lease_ms(store_registry(w->one.store)), 9000);
    unit = registry_unit(store_registry(w->one.store), "placed.service");
    assert_string_equal(unit->target, "0123456789abcdef0123456789abcdef");
    assert_int_equal(unit->desired, UNIT_STATE_LAUNCHED);
    assert_true(unit->leased && unit->token > 0 && unit->stop_ms > 0);
    machine = registry_machine(store_registry(w->one.store), unit->target);
    assert_string_equal(machine->hostname, "host1");
    assert_true(machine->registered && !machine->awaited);
    assert_string_equal(machine->labels[0].value, "ssd");
    write_units(w, &w->one, 1000, 100);
    close_node(w, &w->one);

    w->one.leads = false;
    node_listen(&w->one);
    open_node(&w->one);
    WAIT(w, w->one.leads);
    assert_int_equal(registry_unit_count(store_registry(w->one.store)), 211);
}

/* A snapshot of 2.1.0 is read completely. */
static void test_a_store_of_the_second_format(void **state)
{
    static const uint8_t cluster[CLUSTER_ID_SIZE] = {0xfd, 0xb6, 0x6e, 0x5d, 0x03, 0xde, 0xa8, 0x72,
                                                     0x46, 0xdf, 0x1d, 0x1a, 0x5c, 0xdc, 0xdf, 0x1f};
    static const uint8_t last_request[REQUEST_ID_SIZE] = {0x0f, 0xf4, 0x95, 0x6e, 0xfd, 0x58, 0xb9, 0x5d,
                                                          0xe7, 0xc6, 0x5a, 0x29, 0x08, 0xf8, 0xd6, 0x0a};
    static const struct {
        const char *name;
        enum unit_state desired;
        bool placed, global;
    } units[] = {
        {"global.service", UNIT_STATE_LAUNCHED, false, true},
        {"inactive.service", UNIT_STATE_INACTIVE, false, false},
        {"job@.service", UNIT_STATE_INACTIVE, false, false},
        {"job@1.service", UNIT_STATE_LAUNCHED, true, false},
        {"loaded.service", UNIT_STATE_LOADED, true, false},
        {"nowhere.service", UNIT_STATE_LAUNCHED, false, false},
        {"placed.service", UNIT_STATE_LAUNCHED, true, false},
    };
    struct offline_log log;
    struct err err = {0};
    const struct registry_unit *const *found;
    size_t count;

    if (offline_read(SOURCE_DIR "/tests/data/store-2", cluster, 0x0cafdef645f9903c, &log, &err) < 0)
        fail_msg("%s", err.text);
    assert_int_equal(registry_level(log.registry), 1);
    assert_int_equal(registry_machine_count(log.registry), 3);
    assert_int_equal(registry_setting_number(log.registry, SETTING_FAILURE_LIMIT_BURST), 7);
    assert_int_equal(registry_history(log.registry)->recoveries, 1);
    found = registry_units(log.registry, &count);
    assert_int_equal(count, ARRAY_SIZE(units));
    for (size_t i = 0; i < count; i++) {
        assert_string_equal(found[i]->name, units[i].name);
        assert_int_equal(found[i]->desired, units[i].desired);
        assert_int_equal(found[i]->target[0] != '\0', units[i].placed);
        assert_int_equal(found[i]->requirements->global, units[i].global);
    }
    assert_true(found[6]->restart > 0 && found[6]->leased);
    assert_int_equal(registry_request(log.registry, last_request)->version, 13);
    assert_int_equal(registry_version(log.registry), REGISTRY_VERSION_LEAP + 16);
    assert_int_equal(registry_remembers_since(log.registry), 0); /* No request was forgotten. */
    offline_log_done(&log);
}

/* Feature level 3: templates with replicas. */
static void test_a_store_with_replicas(void **state)
{
    static const uint8_t cluster[CLUSTER_ID_SIZE] = {0x2d, 0x13, 0x4b, 0x58, 0x45, 0x52, 0x69, 0x2e,
                                                     0x66, 0x07, 0x25, 0x96, 0x21, 0x95, 0x9c, 0x13};
    static const struct {
        const char *template;
        unsigned goal, wanted;
        bool scaled;
    } templates[] = {
        {"idle@.service", 4, 0, false}, {"job@.service", 1, 1, false}, {"web@.service", 3, 3, true}};
    struct offline_log log;
    struct err err = {0};

    if (offline_read(SOURCE_DIR "/tests/data/store-3", cluster, 0x4edf6033a1d765ab, &log, &err) < 0)
        fail_msg("%s", err.text);
    for (size_t i = 0; i < ARRAY_SIZE(templates); i++) {
        const struct registry_unit *template = registry_unit(log.registry, templates[i].template);

        assert_int_equal(registry_replicas_goal(template), templates[i].goal);
        assert_int_equal(registry_replicas_wanted(template), templates[i].wanted);
        assert_int_equal(template->replicas.number_count, templates[i].wanted);
        assert_int_equal(template->replicas.scaled, templates[i].scaled);
    }
    assert_non_null(registry_replica_template(log.registry, "web@3.service"));
    assert_null(registry_replica_template(log.registry, "web@blue.service"));
    offline_log_done(&log);
}

/* Feature level 4: rollouts and their history. */
static void test_a_store_with_rollouts(void **state)
{
    static const uint8_t cluster[CLUSTER_ID_SIZE] = {0x9c, 0x20, 0x5d, 0x84, 0x79, 0x22, 0x14, 0xa2,
                                                     0x4c, 0x5c, 0x9c, 0xef, 0xad, 0x1a, 0xb8, 0x40};
    const struct registry_revision *web, *agent, *db;
    const struct registry_event *event;
    struct offline_log log;
    struct err err = {0};

    if (offline_read(SOURCE_DIR "/tests/data/store-4", cluster, 0x3b09234f38638c15, &log, &err) < 0)
        fail_msg("%s", err.text);
    web = registry_newest_revision(registry_unit(log.registry, "web@.service"));
    assert_int_equal(web->number, 2);
    assert_int_equal(web->state, ROLLOUT_PAUSED);
    assert_string_equal(web->message, "a canary");
    assert_true(web->canary);
    assert_true(registry_revision(registry_unit(log.registry, "web@.service"), 1)->healthy);
    assert_true(registry_unit(log.registry, "web@1.service")->content == web->content);
    assert_true(registry_unit(log.registry, "web@2.service")->content != web->content);
    agent = registry_newest_revision(registry_unit(log.registry, "agent.service"));
    assert_int_equal(agent->state, ROLLOUT_PAUSED);
    assert_int_equal(registry_reached_count(registry_unit(log.registry, "agent.service")), 1);
    assert_non_null(strstr(agent->reason, "it has failed on node1"));
    db = registry_newest_revision(registry_unit(log.registry, "db.service"));
    assert_int_equal(db->number, 3);
    assert_true(db->back && db->healthy);
    event = registry_events(log.registry);
    assert_string_equal(event->unit, "web@.service");
    assert_int_equal(event->kind, EVENT_STARTED);
    offline_log_done(&log);
}

/* Feature level 5: labels and spread, and what a leader has noted about rollouts. */
static void test_a_store_with_notes_about_rollouts(void **state)
{
    static const uint8_t cluster[CLUSTER_ID_SIZE] = {0xb5, 0x6e, 0x22, 0xe6, 0xdf, 0x81, 0x5d, 0x1c,
                                                     0x72, 0x94, 0xeb, 0x5f, 0x8e, 0xf6, 0x42, 0x30};
    const struct registry_revision *web, *slow;
    const struct placement_rules *rules;
    struct offline_log log;
    struct err err = {0};

    if (offline_read(SOURCE_DIR "/tests/data/store-5", cluster, 0x21f6bef69898ae96, &log, &err) < 0)
        fail_msg("%s", err.text);
    assert_int_equal(registry_level(log.registry), 5);
    web = registry_newest_revision(registry_unit(log.registry, "web@.service"));
    assert_int_equal(web->state, ROLLOUT_PAUSED);
    assert_string_equal(web->message, "a bad one");
    assert_int_equal(web->failed.count, 1);
    assert_string_equal(web->failed.items[0], "web@1.service");
    slow = registry_newest_revision(registry_unit(log.registry, "slow.service"));
    assert_int_equal(slow->state, ROLLOUT_RUNNING);
    assert_true(slow->stalled_ms >= 60000);
    rules = &registry_unit(log.registry, "web@2.service")->requirements->placement;
    assert_string_equal(label_find(&rules->labels, "number"), "2");
    assert_string_equal(rules->spread_by.items[0], "zone");
    offline_log_done(&log);
}

/* Feature level 6: the results of runs, a timer's memory, and the options that came with them. */
static void test_a_store_with_jobs(void **state)
{
    static const uint8_t cluster[CLUSTER_ID_SIZE] = {0xc8, 0xd7, 0x60, 0xfb, 0xc8, 0xde, 0x49, 0x2f,
                                                     0xd5, 0x18, 0x13, 0x39, 0x97, 0xd9, 0xc6, 0xfc};
    static const struct {
        const char *unit, *reason;
        enum run_result result, finished;
        unsigned exit_status, failures;
    } jobs[] = {
        {"again.service", "it was stopped on its machine", RUN_INTERRUPTED, RUN_NONE, 0, 0},
        {"done.service", "", RUN_SUCCEEDED, RUN_SUCCEEDED, 0, 0},
        {"failed.service", "exit status 3", RUN_FAILED, RUN_FAILED, 3, 1},
    };
    const struct registry_unit *again, *tick, *timer;
    const struct service_rules *web;
    struct offline_log log;
    struct err err = {0};

    if (offline_read(SOURCE_DIR "/tests/data/store-6", cluster, 0x29727a1291e102cd, &log, &err) < 0)
        fail_msg("%s", err.text);
    assert_int_equal(registry_level(log.registry), 6);
    assert_int_equal(registry_unit_count(log.registry), 8);
    for (size_t i = 0; i < ARRAY_SIZE(jobs); i++) {
        const struct registry_unit *job = registry_unit(log.registry, jobs[i].unit);
        const struct registry_run *run = registry_last_run(job);

        assert_true(job->requirements->job.run_once);
        assert_int_equal(job->runs.finished, jobs[i].finished);
        assert_int_equal(job->runs.finished_wall_ms != 0, jobs[i].finished != RUN_NONE);
        assert_int_equal(job->runs.failures, jobs[i].failures);
        assert_true(job->runs.launch > 0 && job->runs.first_start_wall_ms > 0);
        assert_int_equal(job->runs.count, 1);
        assert_int_equal(run->result, jobs[i].result);
        assert_int_equal(run->exit_status, jobs[i].exit_status);
        assert_string_equal(run->reason, jobs[i].reason);
        assert_string_equal(run->hash, job->content->hash);
        assert_true(run->begin_wall_ms > 0 && run->end_wall_ms >= run->begin_wall_ms);
    }
    again = registry_unit(log.registry, "again.service"); /* It was running again. */
    assert_int_equal(again->desired, UNIT_STATE_LAUNCHED);
    assert_string_equal(again->target, "3384283538df4ed1b7b73547702b588e");
    assert_int_equal(registry_unit(log.registry, "done.service")->desired, UNIT_STATE_INACTIVE);

    tick = registry_unit(log.registry, "tick.service");
    timer = registry_unit(log.registry, "tick.timer");
    assert_int_equal(registry_extras(timer)->timer.planned_wall_ms, 1798110265000);
    assert_true(registry_extras(timer)->timer.triggered_wall_ms >=
                registry_extras(timer)->timer.planned_wall_ms);
    assert_int_equal(registry_last_run(tick)->planned_wall_ms, 1798110265000);
    assert_int_equal(tick->runs.all, 4);

    assert_int_equal(registry_unit(log.registry, "expires.service")->requirements->job.expire_ms, 86400000);
    web = &registry_unit(log.registry, "web.service")->requirements->service;
    assert_int_equal(web->port_count, 2);
    assert_string_equal(web->ports[0].name, "http");
    assert_int_equal(web->ports[1].port, 8081);
    assert_string_equal(web->needs.items[0], "db");
    offline_log_done(&log);
}

static void test_a_store_with_addresses(void **state)
{
    static const uint8_t cluster[CLUSTER_ID_SIZE] = {0xb9, 0xe9, 0xa4, 0x1e, 0x12, 0x03, 0x2d, 0x3d,
                                                     0x44, 0xef, 0xa6, 0x3c, 0xf0, 0x59, 0xa6, 0x18};
    struct offline_log log;
    struct err err = {0};

    if (offline_read(SOURCE_DIR "/tests/data/store-6-addresses", cluster, 0x34fc34dc10e849c4, &log, &err) < 0)
        fail_msg("%s", err.text);
    assert_string_equal(registry_service_address(log.registry, "web"), "10.96.0.240");
    assert_string_equal(registry_service_at(log.registry, "10.96.0.130"), "db");
    assert_string_equal(registry_setting(log.registry, "service_network"), "10.96.0.0/24");
    offline_log_done(&log);
}

/* Feature level 7: a client certificate with the role "scheduler". */
static void test_a_store_with_a_scheduler(void **state)
{
    static const uint8_t cluster[CLUSTER_ID_SIZE] = {0x69, 0x93, 0x5e, 0x16, 0x20, 0x91, 0x7c, 0x9a,
                                                     0x47, 0xe2, 0xc2, 0xd6, 0xd9, 0x9e, 0x78, 0x32};
    const struct registry_client *packer, *laptop;
    struct offline_log log;
    struct err err = {0};

    if (offline_read(SOURCE_DIR "/tests/data/store-7", cluster, 0x24132a618cd63591, &log, &err) < 0)
        fail_msg("%s", err.text);
    assert_int_equal(registry_level(log.registry), 7);
    packer = registry_clients(log.registry);
    assert_string_equal(packer->name, "packer");
    assert_string_equal(pki_role_name(packer->role), "scheduler");
    laptop = packer->hh.next;
    assert_string_equal(pki_role_name(laptop->role), "operator");
    assert_string_equal(registry_unit(log.registry, "packed.service")->requirements->placement.scheduler,
                        "packer");
    offline_log_done(&log);
}

/* Feature level 8: copies with their revisions, and jobs that others need. */
static void test_a_store_with_copies(void **state)
{
    static const uint8_t cluster[CLUSTER_ID_SIZE] = {0x16, 0xce, 0x61, 0xbe, 0xeb, 0x1a, 0xe4, 0xea,
                                                     0xa6, 0xf4, 0x34, 0xc2, 0xbb, 0xee, 0xd9, 0x13};
    const struct registry_unit *api, *agent, *web;
    struct offline_log log;
    struct err err = {0};

    if (offline_read(SOURCE_DIR "/tests/data/store-8", cluster, 0x199c013d758f8a8d, &log, &err) < 0)
        fail_msg("%s", err.text);
    assert_int_equal(registry_level(log.registry), 8);
    api = registry_unit(log.registry, "api.service");
    assert_int_equal(api->requirements->service.ports[0].port, 8002);
    assert_int_equal(registry_requirements(api, registry_kept_copy(api)->content)->service.ports[0].port,
                     8001);
    agent = registry_unit(log.registry, "agent.service");
    assert_int_equal(registry_reached_count(agent), 1);
    assert_true(registry_is_held_back(agent, ""));
    assert_int_equal(registry_job_state(log.registry, "seed.service"), JOB_SUCCEEDED);
    assert_int_equal(registry_job_state(log.registry, "migrate.service"), JOB_FAILED);
    web = registry_unit(log.registry, "web.service");
    assert_true(web->has_run);
    assert_true(registry_rollout(web)->paused_for_needs > 0);
    assert_true(registry_unit(log.registry, "idle.service")->runs.stop > 0);
    assert_true(registry_unit(log.registry, "tick.timer")->runs.calendar_wall_ms > 0);
    offline_log_done(&log);
}

/* Feature level 9: files, credentials, homes, events and problems. */
static void test_a_store_with_an_application(void **state)
{
    static const uint8_t cluster[CLUSTER_ID_SIZE] = {0x45, 0xa3, 0x02, 0x16, 0x67, 0x74, 0x27, 0x2d,
                                                     0x7e, 0x74, 0x53, 0x5f, 0xcb, 0x27, 0xb6, 0xc4};
    const struct manifest *manifest;
    const struct registry_home *home;
    struct event_reader events;
    struct offline_log log;
    struct err err = {0};

    if (offline_read(SOURCE_DIR "/tests/data/store-9", cluster, 0x50a9a7e783c01a64, &log, &err) < 0)
        fail_msg("%s", err.text);
    assert_int_equal(registry_level(log.registry), 9);
    manifest = registry_manifest_of(registry_unit(log.registry, "web.service")->content);
    assert_string_equal(manifest->entries[0].path, "web.env");
    assert_memory_equal(registry_file(log.registry, manifest->entries[0].hash)->bytes, "VERSION=2\n", 10);
    assert_true(registry_credential_has_value(registry_credential(log.registry, "db"), "second", 6));
    assert_false(registry_credential_is_set(registry_credential(log.registry, "old")));
    home = registry_home_of(log.registry, registry_unit(log.registry, "db.service"));
    assert_string_equal(home->hostname, "node2");
    assert_string_equal(registry_credential(log.registry, "db")->only_on.items[0], home->machine_id);
    assert_string_equal(registry_first_problem(log.registry)->unit, "broken.service");
    event_reader_init(&events, log.registry, 0);
    assert_int_equal(event_reader_next(&events)->number, 1);
    assert_true(registry_last_event_number(log.registry) > 25);
    offline_log_done(&log);
}

/* Feature level 10: the digest of an image, and a queue of reboots. */
static void test_a_store_with_containers_and_reboots(void **state)
{
    static const uint8_t cluster[CLUSTER_ID_SIZE] = {0xc1, 0x20, 0x86, 0x31, 0x32, 0x59, 0xae, 0x24,
                                                     0x70, 0xe3, 0x61, 0xe3, 0x26, 0x8f, 0xaa, 0xc9};
    const struct registry_reboot *reboot;
    const struct registry_unit *unit;
    struct offline_log log;
    struct err err = {0};

    if (offline_read(SOURCE_DIR "/tests/data/store-10", cluster, 0x47a24f1196bf394c, &log, &err) < 0)
        fail_msg("%s", err.text);
    assert_int_equal(registry_level(log.registry), 10);
    unit = registry_unit(log.registry, "web@1.service");
    assert_string_equal(registry_digest_of(unit->content, unit->requirements),
                        "sha256:87acd04d10d1a3ec9c265ebc6d2e34be595c4e7b2cff792317a7b0658dbf9992");
    reboot = registry_first_reboot(log.registry);
    assert_true(streq(reboot->hostname, "node2") && reboot->state == REBOOT_DONE);
    reboot = reboot->hh.next;
    assert_true(streq(reboot->hostname, "node3") && reboot->state == REBOOT_FAILED);
    assert_non_null(strstr(reboot->reason, "masked"));
    reboot = reboot->hh.next;
    assert_true(streq(reboot->hostname, "node1") && reboot->state == REBOOT_CANCELLED);
    assert_true(reboot->parallel == 2 && reboot->allow_downtime &&
                reboot->until_wall_ms > reboot->queued_wall_ms);
    assert_false(registry_reboots_are_halted(log.registry));
    offline_log_done(&log);
}

static const struct registry_event *first_event(const struct registry *registry,
                                                enum registry_event_kind kind, const char *machine_id)
{
    const struct registry_event *event;
    struct event_reader events;

    event_reader_init(&events, registry, 0);
    do
        event = event_reader_next(&events);
    while (event != NULL && (event->kind != kind || !streq(event->machine_id, machine_id)));
    assert_non_null(event);
    return event;
}

/* Feature level 11: private ports, lapsed entries of a scope, a machine's own digest, and events by origin.
 */
static void test_a_store_with_identities(void **state)
{
    static const uint8_t cluster[CLUSTER_ID_SIZE] = {0x72, 0x62, 0x6a, 0x09, 0x72, 0x1d, 0x39, 0xee,
                                                     0x4d, 0xd9, 0xe8, 0xa6, 0xb9, 0x37, 0x52, 0x43};
    static const char node1[] = "54f60a4f25594b0a9028e98b8ba1ec7f",
                      node2[] = "3a06c5fbaf34436d947fda0ebeeea42c",
                      spare[] = "b0b0d9b7243f4b438dedb546c064d9c4";
    const struct registry_event *event;
    const struct registry_unit *unit;
    const struct strlist *scope;
    struct event_reader events;
    struct offline_log log;
    struct err err = {0};
    uint64_t number = 0;

    if (offline_read(SOURCE_DIR "/tests/data/store-11", cluster, 0x72d064f3106f03b9, &log, &err) < 0)
        fail_msg("%s", err.text);
    assert_int_equal(registry_level(log.registry), 11);
    assert_int_equal(registry_setting_number(log.registry, SETTING_PRIVATE_PORTS), 1);

    scope = &registry_credential(log.registry, "db")->only_on;
    assert_int_equal(scope_state_of(scope, node1), SCOPE_INSIDE);
    assert_int_equal(scope_state_of(scope, node2), SCOPE_LAPSED_IN_USE);
    assert_int_equal(scope_state_of(scope, spare), SCOPE_LAPSED);
    assert_string_equal(registry_unit(log.registry, "db.service")->target, node2);
    assert_non_null(registry_problem(log.registry, "credential-lapsed", "", spare));

    unit = registry_unit(log.registry, "web.service");
    assert_string_equal(registry_digest_of(unit->content, unit->requirements), "");
    assert_string_equal(registry_resolution_of(unit->content, node2)->digest,
                        "sha256:87acd04d10d1a3ec9c265ebc6d2e34be595c4e7b2cff792317a7b0658dbf9992");
    assert_null(registry_resolution_of(unit->content, node1));

    event = first_event(log.registry, EVENT_MACHINE_JOINED, spare);
    assert_string_equal(registry_event_hostname(log.registry, event), "node3");
    assert_string_equal(registry_machine(log.registry, spare)->hostname, "spare");
    /* The snapshot has a queue for each origin. A reader gets one order. */
    event_reader_init(&events, log.registry, 0);
    while ((event = event_reader_next(&events)) != NULL)
        assert_int_equal(event->number, ++number);
    assert_true(number >= 35 && number == registry_last_event_number(log.registry));
    offline_log_done(&log);
}

static void test_a_store_with_names_of_data(void **state)
{
    static const uint8_t cluster[CLUSTER_ID_SIZE] = {0x7e, 0xe6, 0x82, 0x61, 0xa4, 0xc9, 0xd6, 0xb8,
                                                     0x6a, 0xb0, 0x62, 0xf6, 0x73, 0x16, 0xec, 0xf1};
    static const char node1[] = "4d72221a733540f49c06e34ea37d4f7d";
    const struct registry_home *home;
    const struct registry_copy *copy;
    const struct registry_unit *unit;
    struct offline_log log;
    struct err err = {0};

    if (offline_read(SOURCE_DIR "/tests/data/store-11-data", cluster, 0x2d613c8092ec39bc, &log, &err) < 0)
        fail_msg("%s", err.text);
    home = registry_recorded_home(log.registry, "db.service");
    assert_string_equal(home->machine_id, node1);
    assert_int_equal(home->stage, HOME_USED);
    assert_true(strlist_has(&home->data, "db"));
    assert_null(registry_unit(log.registry, "old.service"));
    assert_true(strlist_has(registry_data_owners(log.registry, "old"), "old.service"));

    copy = registry_copy_on(registry_unit(log.registry, "web.service"), node1);
    assert_int_equal(copy->port_count, 1);
    assert_int_equal(copy->ports[0], 80 << 16 | 23005);

    unit = registry_unit(log.registry, "bk@home.service");
    assert_string_equal(unit->timer, "bk.timer");
    assert_int_equal(registry_last_run(unit)->result, RUN_SUCCEEDED);
    offline_log_done(&log);
}

static void test_a_store_with_moves_and_routes(void **state)
{
    static const uint8_t cluster[CLUSTER_ID_SIZE] = {0x36, 0x82, 0xc2, 0xe1, 0xd8, 0x71, 0x81, 0xb8,
                                                     0x10, 0x1b, 0x54, 0x5f, 0xf6, 0x64, 0x4b, 0xb1};
    static const char node1[] = "f8a38159005843cea744035c38ef756b",
                      route[] = "https shop.example.com /api web ";
    const struct registry_credential *routes;
    const struct registry_move *move;
    struct offline_log log;
    struct err err = {0};

    if (offline_read(SOURCE_DIR "/tests/data/store-12", cluster, 0x44a8cc252dc49e6d, &log, &err) < 0)
        fail_msg("%s", err.text);
    assert_string_equal(registry_unit(log.registry, "web.service")->directory, "/root/shop");
    routes = registry_credential(log.registry, "fleet.routes");
    assert_non_null(memmem(routes->value, routes->size, route, strlen(route)));

    assert_string_equal(registry_recorded_home(log.registry, "db.service")->machine_id, node1);
    move = registry_move(log.registry, 23);
    assert_int_equal(move->phase, MOVE_DONE);
    assert_string_equal(move->to, node1);
    move = registry_move(log.registry, 30);
    assert_true(move->is_restored);
    assert_string_equal(move->from, node1);
    assert_true(strlist_has(&move->group.directories, "db"));
    assert_int_equal(registry_lost_since(log.registry), 31);
    offline_log_done(&log);
}

static void test_a_store_with_a_prefix_and_events_of_units(void **state)
{
    static const uint8_t cluster[CLUSTER_ID_SIZE] = {0x30, 0x9a, 0xdc, 0xea, 0x37, 0x80, 0xca, 0x7f,
                                                     0x5e, 0x21, 0xb4, 0x71, 0xdd, 0xd4, 0x0c, 0x1a};
    const struct registry_credential *token;
    const struct registry_event *event;
    struct event_reader reader;
    struct offline_log log;
    struct err err = {0};
    unsigned by_unit = 0;

    if (offline_read(SOURCE_DIR "/tests/data/store-13", cluster, 0x29ef565231ce4f18, &log, &err) < 0)
        fail_msg("%s", err.text);
    token = registry_credential(log.registry, "shop.token");
    assert_true(registry_credential_has_value(token, "two", 3));
    assert_null(registry_credential_withholder(log.registry, token, "f1a80b6b93474c2db885e82a09529f9a"));
    assert_string_equal(
        registry_credential_withholder(log.registry, token, "986dd828ea8b4788be4cec55536fc0de")->name,
        "shop.*");
    event_reader_init(&reader, log.registry, 0);
    while ((event = event_reader_next(&reader)) != NULL)
        by_unit += event->by_unit;
    assert_int_equal(by_unit, 4); /* The value, the restart, and the beginning and end of its rollout. */
    offline_log_done(&log);
}

static void test_a_log_with_served_ports(void **state)
{
    static const uint8_t cluster[CLUSTER_ID_SIZE] = {0x8c, 0x8d, 0x73, 0x5b, 0xce, 0xbf, 0xc7, 0x1a,
                                                     0xa3, 0x3d, 0xc6, 0xc8, 0x89, 0x86, 0x18, 0x14};
    const struct registry_unit *api, *web;
    struct offline_log log;
    struct err err = {0};

    if (offline_read(SOURCE_DIR "/tests/data/store-14", cluster, 0x36a1973653374d88, &log, &err) < 0)
        fail_msg("%s", err.text);
    api = registry_unit(log.registry, "api.service");
    assert_int_equal(api->served_ports, 1);
    assert_true(registry_rollout(api)->paused_for_ports);
    web = registry_unit(log.registry, "web.service");
    assert_non_null(registry_site(log.registry, web, web->requirements->publish.urls));
    offline_log_done(&log);
}

/* Writes the registry as a backup, and compares the records behind the header, which names fleet's version.
 * All those of 'data' must be there. Returns how many more there are. */
static size_t count_further_records(struct registry *registry, const uint8_t *data, size_t size)
{
    struct registry_snapshot *snapshot = registry_snapshot_for_backup_with_credentials(registry);
    size_t at = 4 + get_be32(data), further = 0;

    for (size_t i = 1; i < snapshot->count; i++)
        for (size_t offset = 0, record_size; offset < snapshot->pieces[i].size; offset += record_size) {
            const uint8_t *record = (const uint8_t *)snapshot->pieces[i].base + offset;

            record_size = 4 + get_be32(record);
            if (record_size <= size - at && memcmp(record, data + at, record_size) == 0)
                at += record_size;
            else
                further++;
        }
    assert_int_equal(at, size);
    registry_snapshot_free(registry, snapshot);
    return further;
}

/* The snapshot with the log behind it, and the backup, must each give all records that their writer has had.
 * 'stopped_id': a machine whose stop the log has after the backup, or NULL. Returns the backup's registry. */
static struct registry *open_whole(const char *name, const char *cluster_id, uint64_t server_id,
                                   const char *stopped_id, struct offline_log *log)
{
    const size_t later =
        1 + (stopped_id != NULL); /* The backup and the stop: each is a change with an event. */
    _cleanup_(freep) char *directory = xasprintf(SOURCE_DIR "/tests/data/%s", name),
                          *backup = xasprintf("%s/fleet.backup", directory);
    struct registry *restored = registry_new();
    _cleanup_(freep) uint8_t *data = NULL;
    uint8_t cluster[CLUSTER_ID_SIZE];
    struct backup_header header;
    struct err err = {0};

    id_from_hex(cluster_id, cluster, sizeof cluster);
    if (offline_read(directory, cluster, server_id, log, &err) < 0)
        fail_msg("%s", err.text);
    if (backup_read(backup, &header, &data, &err) < 0 ||
        registry_restore(restored, data, header.size, &err) < 0)
        fail_msg("%s", err.text);
    assert_int_equal(count_further_records(restored, data, header.size), 0);
    if (stopped_id != NULL) {
        struct registry_machine *machine =
            (struct registry_machine *)registry_machine(log->registry, stopped_id);

        assert_true(machine->daemon_stopped);
        machine->daemon_stopped = false;
    }
    assert_int_equal(count_further_records(log->registry, data, header.size), later);
    assert_int_equal(registry_version(log->registry), header.changes + later);
    return restored;
}

static void test_a_store_with_its_log_and_its_backup(void **state)
{
    struct offline_log log;
    struct registry *restored =
        open_whole("store-12-log", "a6a865279828db9574fd5c02385f8936", 0x4885eba815facf57, NULL, &log);

    assert_int_equal(registry_level(restored), 12);
    assert_true(registry_is_secure(log.registry));
    assert_string_equal(registry_unit(log.registry, "web@.service")->directory,
                        "C53afdbb8 R4caf5f5f\n./shop");
    assert_string_equal(registry_unit(log.registry, "qa-wiki.service")->directory, "/root/wiki/qa");
    assert_non_null(registry_unit(log.registry, "web@3.service"));
    assert_string_equal(registry_recorded_home(log.registry, "db.service")->machine_id,
                        "583834dc53e344c687b3a5dce2eb44cf");
    assert_non_null(registry_credential(restored, "fleet.routes"));
    registry_free(restored);
    offline_log_done(&log);
}

static void test_a_store_with_a_mirror_notices_and_a_release(void **state)
{
    struct offline_log log;
    struct registry *restored = open_whole("store-13-log", "9919b71ee9aa6a40f92b45ab15d39155",
                                           0x41311fb35d5b0a20, "29f57742cbcc4567840e691b4d16a64d", &log);
    const struct registry_move *mirror = registry_mirror_of(log.registry, "db.service");

    assert_int_equal(registry_level(restored), 13);
    assert_int_equal(mirror->id, 27); /* It is in the names of the copy's files. */
    assert_string_equal(mirror->to, "f9688be197604cc18a3d42aff53279eb");
    assert_non_null(strstr(mirror->reason, "migrate.service"));
    assert_string_equal(registry_notice(log.registry, "wiki.service", "export")->text, "no space");
    assert_string_equal(registry_notice(log.registry, "db.service", "backup")->author, "backup-data.service");
    assert_non_null(strstr(registry_unit(log.registry, "web.service")->content->text, "\nRelease=v2\n"));
    registry_free(restored);
    offline_log_done(&log);
}

#define NODE1_OF_14 "fbef68edfcac4d4086633c4e2b0b3808"
#define NODE2_OF_14 "ab0a5c3ba8ff469789d8e07b5e1159ff"
#define NODE3_OF_14 "117ff58122ff4c2f97ebc00e85099e71"

static struct registry *open_store_14(struct offline_log *log)
{
    return open_whole("store-14-log", "ab0405f17ac2030396558544e994e97e", 0x78df9f9691f7a5b7, NODE2_OF_14,
                      log);
}

/* Runs 'check' on the registry of the log, and on that of the backup. */
static void check_store_14(void (*check)(const struct registry *registry))
{
    struct offline_log log;
    struct registry *restored = open_store_14(&log);

    assert_int_equal(registry_level(log.registry), 14);
    assert_int_equal(registry_level(restored), 14);
    check(log.registry);
    check(restored);
    registry_free(restored);
    offline_log_done(&log);
}

static void check_outage(const struct registry *registry)
{
    const struct registry_move *mirror = registry_mirror_of(registry, "db.service"),
                               *failover = registry_move(registry, 179);

    assert_true(registry_machine(registry, NODE3_OF_14)->lost);
    assert_int_equal(mirror->id, 38); /* It is in the names of the copy's files, and of the inventory. */
    assert_string_equal(mirror->from, NODE3_OF_14);
    assert_string_equal(mirror->to, NODE2_OF_14);
    assert_int_equal(mirror->outage_tag, 0x4ad45b8dfdcc1);

    assert_int_equal(failover->kind, MOVE_FAILOVER);
    assert_int_equal(failover->phase, MOVE_RETIRING);
    assert_int_equal(failover->loss_ms, 16864);
    assert_int_equal(failover->digest, 1137961509753455);
    assert_string_equal(registry_recorded_home(registry, "kv.service")->machine_id, NODE1_OF_14);
    assert_string_equal(registry_recorded_home(registry, "wiki.service")->machine_id, NODE2_OF_14);
    assert_int_equal(registry_recorded_home(registry, "wiki.service")->since,
                     158); /* Its restore has renewed it. */
}

static void test_a_store_with_an_outage_and_a_failover(void **state)
{
    check_store_14(check_outage);
}

static void check_releases(const struct registry *registry)
{
    /* All revisions of the application shop. Those of one command have one time. */
    static const struct {
        const char *unit;
        unsigned number;
        enum rollout_state state;
        uint64_t wall_ms;
        const char *user, *message, *line;
    } revisions[] = {
        {"cache.service", 1, ROLLOUT_DONE, 1799100821720, "uid 0 on node1", "first version", "=SIZE=1\n"},
        {"mail.service", 1, ROLLOUT_DONE, 1799100821720, "uid 0 on node1", "first version", "=RELAY=a\n"},
        {"web.service", 1, ROLLOUT_DONE, 1799100821720, "uid 0 on node1", "first version", "=COLOR=red\n"},
        {"worker.service", 1, ROLLOUT_DONE, 1799100821720, "uid 0 on node1", "first version", "/shop:v1\n"},
        {"cache.service", 2, ROLLOUT_DONE, 1799100826779, "uid 0 on node1", "larger cache", "=SIZE=2\n"},
        {"web.service", 2, ROLLOUT_DONE, 1799100828723, "client ci", "run 7", "\nRelease=v2\n"},
        {"worker.service", 2, ROLLOUT_DONE, 1799100828723, "client ci", "run 7", "\nRelease=v2\n"},
        {"mail.service", 2, ROLLOUT_DONE, 1799100832370, "uid 0 on node1", "", "=RELAY=b\n"},
        {"web.service", 3, ROLLOUT_DONE, 1799100832370, "uid 0 on node1", "", "=COLOR=blue\n"},
        {"cache.service", 3, ROLLOUT_FAILED, 1799100834810, "uid 0 on node1", "broken cache",
         "=/bin/false\n"},
        {"cache.service", 4, ROLLOUT_DONE, 1799100835869, "", "back to revision 2", "=/bin/sleep infinity\n"},
    };
    const struct registry_unit *web = registry_unit(registry, "web.service");

    for (size_t i = 0; i < sizeof revisions / sizeof *revisions; i++) {
        const struct registry_revision *revision =
            registry_revision(registry_unit(registry, revisions[i].unit), revisions[i].number);

        assert_int_equal(revision->state, revisions[i].state);
        assert_int_equal(revision->healthy, revisions[i].state == ROLLOUT_DONE);
        assert_int_equal(revision->wall_ms, revisions[i].wall_ms);
        assert_string_equal(revision->user, revisions[i].user);
        assert_string_equal(revision->message, revisions[i].message);
        assert_non_null(strstr(revision->content->text, revisions[i].line));
    }
    assert_true(registry_newest_revision(registry_unit(registry, "cache.service"))->back);
    assert_non_null(strstr(web->content->text, "\nRelease=v2\n")); /* The later apply has kept it. */
    assert_int_equal(web->served_ports, 1);
    assert_string_equal(registry_site(registry, web, web->requirements->publish.urls)->unit, "web.service");
}

static void test_a_store_with_an_application_that_was_released_three_times(void **state)
{
    check_store_14(check_releases);
}

/* "NUMBER VERDICT UNIT=REVISION...", and the user and tag of a released image. The caller owns the text. */
static char *describe_releases(const struct registry *registry, const struct release_list *list)
{
    struct strbuf text = {0};

    for (const struct registry_release *at = list->items; at < list->items + list->count; at++) {
        strbuf_addf(&text, "%u %s", at->number,
                    release_verdict_to_string(release_judge(registry, at).verdict));
        NAME_MAP_FOREACH (struct release_unit, entry, &at->units)
            strbuf_addf(&text, " %.*s=%u", (int)strcspn(name_map_name(entry), "."), name_map_name(entry),
                        entry->revision);
        if (at->kind == RELEASE_IMAGE)
            strbuf_addf(&text, ", %s by %s", at->tag, at->user);
        strbuf_add(&text, "\n");
    }
    return strbuf_take(&text);
}

static const struct release_list *releases_of(const struct registry *registry, const char *unit)
{
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(registry_unit(registry, unit)->set, id);
    return registry_releases(registry, id);
}

static void check_formed_releases(const struct registry *stored)
{
    struct registry *registry = (struct registry *)stored;
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    _cleanup_(undo_done) struct undo newest = {0}, earlier = {0};
    _cleanup_(freep) uint8_t *bytes = NULL;
    _cleanup_(freep) char *text = NULL;
    const struct release_list *list;
    size_t size;

    body.level = FEATURE_LEVEL_RELEASE_RECORD;
    command.format = COMMAND_FORMAT;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    assert_int_equal(command_encode(&command, &bytes, &size), 0);
    assert_int_equal(registry_apply(registry, bytes, size)->status, 0);
    list = releases_of(registry, "web.service");
    text = describe_releases(registry, list);
    assert_string_equal(text, "1 done cache=1 mail=1 web=1 worker=1\n"
                              "2 done cache=2\n"
                              "3 done web=2 worker=2, v2 by client ci\n"
                              "4 done mail=2 web=3\n"
                              "5 rolled-back cache=3\n");

    assert_int_equal(undo_choose(registry, list, 0, &newest, NULL), 0);
    assert_int_equal(newest.count, 1);
    assert_int_equal(newest.units[0].fate, UNDO_ROLLED_BACK);
    assert_int_equal(undo_choose(registry, list, 3, &earlier, NULL), 0);
    assert_int_equal(undo_count(&earlier, UNDO_GOES_BACK), 2);
    assert_string_equal(earlier.units[0].name, "mail.service");
    assert_int_equal(earlier.units[0].to, 1);
    assert_string_equal(earlier.units[1].name, "web.service");
    assert_int_equal(earlier.units[1].to, 2);
}

static void test_an_upgrade_forms_releases_of_earlier_revisions(void **state)
{
    check_store_14(check_formed_releases);
}

static void check_recorded_releases(const struct registry *registry)
{
    const struct registry_unit *web = registry_unit(registry, "web.service");
    const struct release_list *list = releases_of(registry, web->name);
    const struct registry_release *cart = release_list_find(list, 2);
    _cleanup_(freep) char *text = describe_releases(registry, list);
    _cleanup_(undo_done) struct undo undo = {0};

    assert_int_equal(registry_level(registry), 15);
    assert_string_equal(text, "1 unknown migrate=1 old=1 web=1 worker=1\n"
                              "2 done migrate=2 web=2 old=0\n"
                              "3 failed worker=2\n"
                              "4 done web=3 worker=3\n"
                              "5 done web=4 worker=4\n");
    assert_string_equal(cart->user, "uid 0 on node1");
    assert_string_equal(cart->login, "root");
    assert_string_equal(cart->commit, "0123456789abcdef0123456789abcdef01234567");
    assert_string_equal(cart->message, "cart");
    assert_int_equal(release_undone_by(registry, list, release_list_find(list, 4))->number, 5);
    assert_int_equal(undo_choose(registry, list, 0, &undo, NULL), 0);
    assert_int_equal(undo.undoes, 2);

    assert_int_equal(registry_newest_revision(web)->url_stage, URLS_JUDGED);
    assert_int_equal(registry_site(registry, web, web->requirements->publish.urls)->served, 1);
    assert_int_equal(registry_site(registry, web, web->requirements->publish.urls)->pages, 1);
}

static void test_a_store_with_recorded_releases(void **state)
{
    struct offline_log log;
    struct registry *restored = open_whole("store-15", "6db50b8aa5e5fce14b91c72db8d11e14", 0x40fc3973a5956501,
                                           "b964a391166140af9b666139f037a47e", &log);

    check_recorded_releases(log.registry);
    check_recorded_releases(restored);
    registry_free(restored);
    offline_log_done(&log);
}

#define NODE1_OF_POINTS "bd167786a5ba4364814e660c76f279a4"
#define NODE2_OF_POINTS "cf72d0686f68499a99777365355f356a"

/* db.service has its data on node1, and web.service on node2. Their moves have consecutive ids. */
static void check_parts(const struct registry *registry, const struct registry_point *point,
                        uint64_t first_id, enum move_kind kind, bool has_later_writes)
{
    static const char *const homes[] = {NODE1_OF_POINTS, NODE2_OF_POINTS}, *const names[] = {"db", "web"};

    for (size_t i = 0; i < sizeof homes / sizeof *homes; i++) {
        const struct registry_move *part = registry_move(registry, first_id + i);

        assert_ptr_equal(i < point->part_count ? point_part(registry, point, i) : NULL,
                         kind == MOVE_POINT ? part : NULL);
        assert_int_equal(part->kind, kind);
        assert_int_equal(part->is_newer, has_later_writes);
        assert_int_equal(part->phase, MOVE_DONE);
        assert_int_equal(part->restore_id, point->work_id);
        assert_string_equal(part->from, homes[i]);
        assert_int_equal(part->group.directories.count, 1);
        assert_string_equal(part->group.directories.items[0], names[i]);
    }
}

static void check_kept_point(const struct registry *registry)
{
    const struct registry_unit *web = registry_unit(registry, "web.service");
    const struct registry_point *point = registry_kept_point(registry, web->set, 0);
    const struct registry_revision *earlier = registry_revision(web, 3);

    assert_ptr_equal(point, registry_point(registry, 99));
    assert_int_equal(point->release, 4);
    assert_int_equal(point->outcome, POINT_DONE);
    assert_string_equal(point->unit, "web.service");
    assert_string_equal(point->leak, "");
    assert_true(point->was_opened);
    assert_int_equal(point->stop_wall_ms, 1799415583192);
    assert_int_equal(point->verdict_wall_ms, 1799415585326); /* It expires seven days later. */
    assert_int_equal(point->work_id, 1799415579530);         /* The homes find their copies by it. */
    check_parts(registry, point, 103, MOVE_POINT, false);

    /* A user can still return to it, and a rollback without the data would cross it. */
    assert_int_equal(point_check_whole(registry, point, NULL), 0);
    assert_int_equal(point_earlier_release(registry, point), 3);
    assert_ptr_equal(point_earlier_content(registry, point, web), earlier->content);
    assert_non_null(strstr(earlier->content->text, "/srv/wiki.py 1 200\n"));
    assert_true(registry_point_needs(registry, web, earlier));
    assert_ptr_equal(registry_crossed_point(registry, web, earlier), point);
}

static void check_returns(const struct registry *registry)
{
    const struct registry_point *undone = registry_point(registry, 47),
                                *returned = registry_point(registry, 130);
    _cleanup_(freep) char *text = describe_releases(registry, releases_of(registry, "web.service"));

    assert_null(registry_open_points(registry));
    assert_string_equal(text, "1 done db=1 migrate=1 web=1\n"
                              "2 done migrate=2 web=2\n"
                              "3 done migrate=3 web=3\n"
                              "4 done migrate=4 web=4\n"
                              "5 rolled-back migrate=5 web=5\n");

    assert_int_equal(undone->release, 2);
    assert_int_equal(undone->phase, POINT_ENDED);
    assert_int_equal(undone->outcome, POINT_UNDONE);
    assert_string_equal(undone->user, "uid 0 on node1");
    check_parts(registry, undone, 51, MOVE_RESTORE, true);

    assert_int_equal(returned->release, 5);
    assert_int_equal(returned->phase, POINT_ENDED);
    assert_int_equal(returned->outcome, POINT_RETURNED);
    assert_string_equal(returned->user, "");
    assert_false(returned->was_opened);
    assert_non_null(strstr(returned->reason, "http://wiki.test responds with 500"));
    check_parts(registry, returned, 134, MOVE_RESTORE, false);
    assert_non_null(strstr(registry_unit(registry, "web.service")->content->text, "/srv/wiki.py 3 200\n"));
}

static void test_a_store_with_restore_points(void **state)
{
    struct offline_log log;
    struct registry *restored = open_whole("store-15-points", "2499e4be516f3336ec6a61cb1702dc20",
                                           0x28ea629323973a95, "7a3290930ce34437bfecaf50561661ba", &log);

    assert_int_equal(registry_level(log.registry), 15);
    check_kept_point(log.registry);
    check_kept_point(restored);
    check_returns(log.registry);
    check_returns(restored);
    registry_free(restored);
    offline_log_done(&log);
}

static void check_compose(const struct registry *registry)
{
    const struct registry_unit *app = registry_unit(registry, "notes-app.service");
    const struct manifest *manifest = registry_manifest_of(app->content);
    unsigned large_count = 0;

    assert_non_null(strstr(app->content->text, "\nX-ComposeChecksum=964594fadf293ca51842677cd4c00968"));
    assert_true(
        registry_credential_has_value(registry_credential(registry, "notes-app.PASSWORD"), "throwaway", 9));
    assert_string_equal(registry_mirror_of(registry, app->name)->to, NODE1_OF_14);
    assert_string_equal(registry_site(registry, app, app->requirements->publish.urls)->unit, app->name);
    for (const struct manifest_entry *entry = manifest->entries; entry < manifest->entries + manifest->count;
         entry++)
        if (entry->is_large) {
            _cleanup_(freep) char *path = xasprintf(
                SOURCE_DIR "/tests/data/store-14-log/file-store/%s-%" PRIu64, entry->hash, entry->size);

            assert_int_equal(access(path, R_OK), 0);
            large_count++;
        }
    assert_int_equal(large_count, 3); /* The image's manifest, configuration and layer. */
}

static void test_a_store_with_a_built_compose_application(void **state)
{
    check_store_14(check_compose);
}

static void test_a_store_with_a_releaser(void **state)
{
    struct offline_log log;
    const struct registry_client *client;

    registry_free(open_store_14(&log));
    client = registry_clients(log.registry);
    assert_string_equal(client->name, "ci");
    assert_int_equal(client->role, PKI_ROLE_RELEASER);
    offline_log_done(&log);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_nothing_to_read, setup, teardown),
        cmocka_unit_test_setup_teardown(test_all_is_read, setup, teardown),
        cmocka_unit_test_setup_teardown(test_an_open_segment_is_read, setup, teardown),
        cmocka_unit_test_setup_teardown(test_nothing_is_left_of_a_log_that_kills, setup, teardown),
        cmocka_unit_test_setup_teardown(test_nothing_is_left_by_who_is_killed, setup, teardown),
        cmocka_unit_test_setup_teardown(test_not_ours, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_store_of_the_first_format, setup, teardown),
        cmocka_unit_test(test_a_store_of_the_second_format),
        cmocka_unit_test(test_a_store_with_replicas),
        cmocka_unit_test(test_a_store_with_rollouts),
        cmocka_unit_test(test_a_store_with_notes_about_rollouts),
        cmocka_unit_test(test_a_store_with_jobs),
        cmocka_unit_test(test_a_store_with_addresses),
        cmocka_unit_test(test_a_store_with_a_scheduler),
        cmocka_unit_test(test_a_store_with_copies),
        cmocka_unit_test(test_a_store_with_an_application),
        cmocka_unit_test(test_a_store_with_containers_and_reboots),
        cmocka_unit_test(test_a_store_with_identities),
        cmocka_unit_test_setup_teardown(test_a_new_log_lives, setup, teardown),
        cmocka_unit_test_setup_teardown(test_a_power_cut_in_between, setup, teardown),
        cmocka_unit_test(test_a_store_with_names_of_data),
        cmocka_unit_test(test_a_store_with_moves_and_routes),
        cmocka_unit_test(test_a_store_with_a_prefix_and_events_of_units),
        cmocka_unit_test(test_a_log_with_served_ports),
        cmocka_unit_test(test_a_store_with_its_log_and_its_backup),
        cmocka_unit_test(test_a_store_with_a_mirror_notices_and_a_release),
        cmocka_unit_test(test_a_store_with_an_outage_and_a_failover),
        cmocka_unit_test(test_a_store_with_an_application_that_was_released_three_times),
        cmocka_unit_test(test_an_upgrade_forms_releases_of_earlier_revisions),
        cmocka_unit_test(test_a_store_with_recorded_releases),
        cmocka_unit_test(test_a_store_with_restore_points),
        cmocka_unit_test(test_a_store_with_a_built_compose_application),
        cmocka_unit_test(test_a_store_with_a_releaser),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
