/* SPDX-License-Identifier: Apache-2.0 */
/* Copies and transfers of files, with real directories and connections on the loopback interface. */
#include <config.h>

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/stat.h>
#include <sys/statfs.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/times.h"
#include "fleetd/filestore/disk.h"
#include "fleetd/filestore/download.h"
#include "fleetd/filestore/links.h"
#include "fleetd/filestore/message.h"
#include "fleetd/filestore/serve.h"

#define SIZE        (20 * FILE_PIECE_SIZE + 17)
#define DEADLINE_MS 60000u

struct host {
    char directory[64];
    struct disk_queue *queue;
    struct local_store *store;
    struct file_server *server;
    struct downloads *downloads;
    struct port *port;
    unsigned lost, accepted;
    bool never_drains; /* For the connections that it accepts from now on. */
};

static uv_loop_t loop;
static struct host hosts[3]; /* The first one fetches from the others. */
static uint8_t bytes[SIZE];
static struct file_id id;
static uint64_t free_bytes; /* 0: what the file system says. */

static struct outcome {
    bool done;
    int r;
    struct err why;
} outcome;

int __real_fstatfs(int fd, struct statfs *ret); /* NOLINT(bugprone-reserved-identifier) */
int __wrap_fstatfs(int fd, struct statfs *ret); /* NOLINT(bugprone-reserved-identifier) */

int __wrap_fstatfs(int fd, struct statfs *ret) /* NOLINT(bugprone-reserved-identifier) */
{
    const uint64_t pretended = __atomic_load_n(&free_bytes, __ATOMIC_RELAXED);
    const int r = __real_fstatfs(fd, ret);

    if (pretended > 0)
        ret->f_bavail = pretended / ret->f_frsize;
    return r;
}

static size_t asked_bytes;
static bool sources_are_old; /* They ignore the new fields of a request. */

/* NOLINTBEGIN(bugprone-reserved-identifier) */
typeof(link_ask) __real_link_ask, __wrap_link_ask;

void __wrap_link_ask(struct link *link, const struct file_id *file, uint64_t offset, size_t size)
{
    asked_bytes += size;
    __real_link_ask(link, file, offset, sources_are_old ? FILE_PIECE_SIZE : size);
}
/* NOLINTEND(bugprone-reserved-identifier) */

#define RUN_UNTIL(condition)                                              \
    for (const uint64_t end_ms = now_ms() + DEADLINE_MS; !(condition);) { \
        assert_true(now_ms() < end_ms);                                   \
        uv_run(&loop, UV_RUN_NOWAIT);                                     \
        usleep(100);                                                      \
    }

static char *path_in(const struct host *host, const char *suffix)
{
    return xasprintf("%s/" LOCAL_STORE_DIRECTORY "/%s%s", host->directory, id.name, suffix);
}

static bool exists(const struct host *host, const char *suffix)
{
    _cleanup_(freep) char *path = path_in(host, suffix);

    return access(path, F_OK) == 0;
}

static void put(const struct host *host, const char *suffix, size_t size, bool damaged, time_t age_s)
{
    _cleanup_(freep) char *path = path_in(host, suffix);
    _cleanup_(closep) int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    const struct timespec then = {.tv_sec = time(NULL) - age_s};

    assert_int_equal(file_write_all(fd, bytes, size), 0);
    if (damaged)
        assert_int_equal(pwrite(fd, "damage", 6, SIZE / 2), 6);
    assert_int_equal(futimens(fd, (struct timespec[]){then, then}), 0);
}

static void on_added(const struct file_id *file, void *data)
{
}

static void on_lost(const struct file_id *file, void *data)
{
    ((struct host *)data)->lost++;
}

static int on_accept(struct conn *conn, const Fleet__Hello *hello, const struct conn_callbacks **ret,
                     void **ret_data, char *leader_address, struct err *err, void *data)
{
    static struct conn_callbacks without_drain;
    struct host *host = data;
    const int r = file_server_accept(host->server, conn, ret, ret_data, err);

    host->accepted++;
    if (r == 0 && host->never_drains) {
        without_drain = **ret;
        without_drain.on_drain = NULL;
        *ret = &without_drain;
    }
    return r;
}

static void start_hosts(void)
{
    static const struct local_store_callbacks store_callbacks = {.on_added = on_added, .on_lost = on_lost};
    static const struct port_callbacks port_callbacks = {.on_accept = on_accept};

    for (struct host *host = hosts; host < hosts + ARRAY_SIZE(hosts); host++) {
        struct port_identity identity = {.has_cluster = true, .server_id = 1 + (uint64_t)(host - hosts)};

        memset(identity.machine_id, 'a', sizeof identity.machine_id - 1);
        host->queue = disk_queue_new(&loop);
        host->store = local_store_new(host->queue, host->directory, &store_callbacks, host);
        host->server = file_server_new(host->queue, host->store);
        host->downloads = downloads_new(host->queue, host->store);
        host->port = port_new(&loop, &identity, &port_callbacks, host);
        assert_int_equal(port_listen(host->port, "127.0.0.1:0", NULL), 0);
        downloads_set_port(host->downloads, host->port);
        RUN_UNTIL(local_store_is_loaded(host->store));
    }
}

static void on_closed(void *data)
{
}

static void on_done(int r, const char *why, void *data)
{
    outcome.done = true;
    outcome.r = r;
    err_set(&outcome.why, r, "%s", why);
}

static struct download *begin_fetch(void)
{
    static const struct download_callbacks callbacks = {.on_done = on_done};
    _cleanup_(freep) char *path = path_in(&hosts[0], ".target");
    _cleanup_(strlist_done) struct strlist sources = {0};

    strlist_add(&sources, port_listening(hosts[1].port));
    strlist_add(&sources, port_listening(hosts[2].port));
    outcome = (struct outcome){0};
    return download_begin(hosts[0].downloads, &id, open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600),
                          &sources, &callbacks, NULL);
}

static off_t fetched_size(void)
{
    _cleanup_(freep) char *path = path_in(&hosts[0], ".target");
    struct stat st;

    assert_int_equal(stat(path, &st), 0);
    return st.st_size;
}

static int end_fetch(void)
{
    _cleanup_(freep) char *path = path_in(&hosts[0], ".target"), *read = xmalloc(SIZE);

    RUN_UNTIL(outcome.done);
    if (outcome.r == 0) {
        assert_int_equal(fetched_size(), id.size);
        assert_int_equal(disk_read_path(path, 0, read, id.size, NULL), 0);
        assert_int_equal(memcmp(read, bytes, id.size), 0);
    }
    return outcome.r;
}

static int fetch(void)
{
    begin_fetch();
    return end_fetch();
}

static void choose_file(size_t size)
{
    char hash[FILE_HASH_SIZE];

    file_hash(bytes, size, hash);
    assert_true(file_id_make(hash, size, &id));
}

static int set_up(void **state)
{
    for (size_t i = 0; i < SIZE; i++)
        bytes[i] = (uint8_t)(i % 251);
    choose_file(SIZE);
    free_bytes = asked_bytes = 0;
    sources_are_old = false;
    uv_loop_init(&loop);
    for (struct host *host = hosts; host < hosts + ARRAY_SIZE(hosts); host++) {
        _cleanup_(freep) char *path = NULL;

        *host = (struct host){.directory = "/tmp/fleet-test-transfer.XXXXXX"};
        assert_non_null(mkdtemp(host->directory));
        path = xasprintf("%s/" LOCAL_STORE_DIRECTORY, host->directory);
        assert_int_equal(mkdir(path, 0700), 0);
    }
    return 0;
}

static void remove_directory(const struct host *host)
{
    _cleanup_(freep) char *path = xasprintf("%s/" LOCAL_STORE_DIRECTORY, host->directory);
    _cleanup_(closedirp) DIR *dir = opendir(path);

    assert(dir != NULL);
    for (const struct dirent *entry; (entry = readdir(dir)) != NULL;)
        (void)unlinkat(dirfd(dir), entry->d_name, 0);
    assert_int_equal(rmdir(path), 0);
    assert_int_equal(rmdir(host->directory), 0);
}

static int tear_down(void **state)
{
    for (struct host *host = hosts; host < hosts + ARRAY_SIZE(hosts); host++) {
        local_store_stop(host->store);
        if (host->port != NULL)
            port_close(host->port, on_closed, NULL);
    }
    uv_run(&loop, UV_RUN_DEFAULT);
    for (struct host *host = hosts; host < hosts + ARRAY_SIZE(hosts); host++) {
        downloads_free(host->downloads);
        file_server_free(host->server);
        local_store_free(host->store);
        disk_queue_free(host->queue);
        remove_directory(host);
    }
    return uv_loop_close(&loop);
}

static void test_the_next_source_has_the_file(void **state)
{
    put(&hosts[2], "", SIZE, false, 0);
    start_hosts();
    assert_int_equal(fetch(), 0);
    assert_int_equal(fetch(), 0);
    assert_int_equal(hosts[1].accepted + hosts[2].accepted, 2); /* Both links were used again. */
}

static void test_no_source_has_the_file(void **state)
{
    start_hosts();
    assert_int_equal(fetch(), -ENOENT);
    choose_file(0);
    assert_int_equal(fetch(), 0);
}

static void test_the_own_copy_needs_no_connection(void **state)
{
    put(&hosts[0], "", SIZE, false, 0);
    start_hosts();
    assert_int_equal(fetch(), 0);
    assert_int_equal(hosts[1].accepted + hosts[2].accepted, 0);
}

static void test_a_source_dies_in_the_middle(void **state)
{
    put(&hosts[1], "", SIZE, false, 0);
    put(&hosts[2], "", SIZE, false, 0);
    start_hosts();
    begin_fetch();
    RUN_UNTIL(fetched_size() > (off_t)FILE_PIECE_SIZE);
    port_close(TAKE_PTR(hosts[1].port), on_closed, NULL);
    assert_int_equal(end_fetch(), 0);
    assert_int_equal(hosts[2].accepted, 1);
}

/* The wrong hash says nothing about the source that has sent the last piece. */
static void test_a_source_sends_wrong_bytes_and_dies(void **state)
{
    put(&hosts[1], "", SIZE, true, 0);
    put(&hosts[2], "", SIZE, false, 0);
    start_hosts();
    begin_fetch();
    RUN_UNTIL(fetched_size() > (off_t)(SIZE / 2 + 6));
    port_close(TAKE_PTR(hosts[1].port), on_closed, NULL);
    assert_int_equal(end_fetch(), 0);
}

static void test_damaged_copies_are_passed_over_and_dropped(void **state)
{
    put(&hosts[0], "", SIZE, true, 0);
    put(&hosts[1], "", SIZE, true, 0);
    put(&hosts[2], "", SIZE, false, 0);
    start_hosts();
    assert_int_equal(fetch(), 0);
    RUN_UNTIL(!exists(&hosts[0], "") && !exists(&hosts[1], ""));
    assert_true(hosts[0].lost == 1 && hosts[1].lost == 1 && hosts[2].lost == 0);
}

static void test_all_copies_are_damaged(void **state)
{
    put(&hosts[1], "", SIZE, true, 0);
    put(&hosts[2], "", SIZE, true, 0);
    start_hosts();
    assert_int_equal(fetch(), -EAGAIN);
    assert_non_null(strstr(outcome.why.text, "its copy is damaged"));
    RUN_UNTIL(hosts[1].lost == 1 && hosts[2].lost == 1);
    assert_int_equal(fetch(), -ENOENT);
}

static void test_damage_is_found_without_a_reader(void **state)
{
    uint64_t time_ms = 0;

    put(&hosts[0], "", SIZE, true, 0); /* Before the start. */
    put(&hosts[1], "", SIZE - 1, false, 0);
    put(&hosts[2], "", SIZE, false, 100);
    start_hosts();
    assert_false(local_store_has(hosts[1].store, &id));
    RUN_UNTIL((local_store_tick(hosts[0].store, time_ms += 1000), hosts[0].lost == 1));
    for (unsigned i = 0; i < 200; i++) {
        local_store_tick(hosts[2].store, time_ms += 1000);
        uv_run(&loop, UV_RUN_NOWAIT);
    }
    assert_int_equal(hosts[2].lost, 0);
    put(&hosts[2], "", SIZE, true, 0);
    RUN_UNTIL((local_store_tick(hosts[2].store, time_ms += 10), hosts[2].lost == 1));
}

static void test_abandoned_parts_are_removed(void **state)
{
    put(&hosts[0], ".upload", 100, false, 10);
    put(&hosts[1], ".upload", 100, false, 600);
    put(&hosts[2], ".fetch", 100, false, 0);
    start_hosts();
    assert_true(exists(&hosts[0], ".upload"));
    assert_false(exists(&hosts[1], ".upload") || exists(&hosts[2], ".fetch"));
    put(&hosts[0], ".upload", 100, false, 600);
    local_store_tick(hosts[0].store, 60000);
    RUN_UNTIL(!exists(&hosts[0], ".upload"));
}

static void test_the_disk_keeps_space_for_raft(void **state)
{
    put(&hosts[1], "", SIZE, false, 0);
    start_hosts();
    free_bytes = DISK_RESERVE_BYTES + SIZE - FILE_PIECE_SIZE;
    assert_int_equal(fetch(), -ENOSPC);
    assert_string_equal(outcome.why.text,
                        "not enough disk space: 5M is needed, 100M is free, and 96M must stay free; old "
                        "revisions yield by themselves, so free other space, or enlarge the disk");
    assert_int_equal(fetched_size(), 0);

    __atomic_store_n(&free_bytes, 0, __ATOMIC_RELAXED);
    begin_fetch();
    RUN_UNTIL(fetched_size() > 0);
    __atomic_store_n(&free_bytes, DISK_WATCH_LOW_BYTES + FILE_PIECE_SIZE, __ATOMIC_RELAXED);
    assert_int_equal(end_fetch(), -ENOSPC);
}

static void test_a_cancelled_download_is_silent(void **state)
{
    struct download *download;

    put(&hosts[1], "", SIZE, false, 0);
    start_hosts();
    download_cancel(begin_fetch());
    download = begin_fetch();
    RUN_UNTIL(fetched_size() > 0);
    download_cancel(download);
    assert_false(outcome.done);
    assert_int_equal(fetch(), 0);
}

/* A connection from the third host to the second one, which the test drives itself. */
static struct caller {
    struct conn *conn;
    bool is_open, is_closed;
    unsigned pieces;
} callers[100];

static void on_caller_open(struct conn *conn, const Fleet__Welcome *welcome, void *data)
{
    ((struct caller *)data)->is_open = true;
}

static void on_caller_piece(struct conn *conn, const uint8_t *piece, size_t size, void *data)
{
    ((struct caller *)data)->pieces++;
}

static void on_caller_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    *(struct caller *)data = (struct caller){.is_closed = true};
}

static void call(struct caller *caller)
{
    static const struct conn_callbacks callbacks = {
        .on_open = on_caller_open, .on_message = on_caller_piece, .on_close = on_caller_close};

    *caller = (struct caller){0};
    caller->conn = port_dial(hosts[2].port, port_listening(hosts[1].port),
                             FLEET__PURPOSE__PURPOSE_FILE_TRANSFER, 0, &callbacks, caller);
    RUN_UNTIL(caller->is_open || caller->is_closed);
}

static void send_request(struct caller *caller, uint64_t offset, bool damaged)
{
    Fleet__PieceRequest request = FLEET__PIECE_REQUEST__INIT;

    request.file = id.name;
    request.offset = offset;
    request.damaged = damaged;
    message_send(caller->conn, &request);
}

static void read_from(struct caller *caller, uint64_t offset)
{
    for (; offset < id.size; offset += FILE_PIECE_SIZE) {
        const unsigned before = caller->pieces;

        send_request(caller, offset, false);
        RUN_UNTIL(caller->pieces > before);
    }
}

/* The source never learns that these readers have taken a piece, and no time passes in which it ends them. */
static void test_idle_readers_of_one_machine_delay_no_other(void **state)
{
    unsigned open = 0;

    put(&hosts[1], "", SIZE, false, 0);
    start_hosts();
    hosts[1].never_drains = true;
    for (struct caller *caller = callers; caller < callers + ARRAY_SIZE(callers); caller++) {
        call(caller);
        open += caller->is_open;
        send_request(caller, 0, false);
    }
    hosts[1].never_drains = false;
    assert_int_equal(fetch(), 0);
    assert_in_range(open, 6, 16);
}

static void test_all_readers_of_one_machine_get_their_turn(void **state)
{
    put(&hosts[1], "", SIZE, false, 0);
    start_hosts();
    for (size_t i = 0; i < 12; i++)
        call(&callers[i]);
    for (size_t i = 0; i < (size_t)12 * TRANSFER_WINDOW; i++)
        send_request(&callers[i % 12], 0, false);
    for (size_t i = 0; i < 12; i++)
        RUN_UNTIL(callers[i].pieces == TRANSFER_WINDOW);
}

static void test_only_a_reader_of_the_whole_file_can_complain(void **state)
{
    put(&hosts[1], "", SIZE, true, 0);
    start_hosts();
    call(&callers[0]);
    send_request(&callers[0], 0, true);
    read_from(&callers[0], FILE_PIECE_SIZE);
    send_request(&callers[0], 0, true);
    read_from(&callers[0], 0); /* A verification would have ended meanwhile. */
    assert_int_equal(hosts[1].lost, 0);
    send_request(&callers[0], 0, true);
    RUN_UNTIL(hosts[1].lost == 1);
}

/* The first host gets the file's predecessor, whose path is returned. The change shifts most bytes. */
static char *start_with_seed(bool first_source_is_damaged)
{
    uint64_t random = 1;
    char *seed;

    for (size_t i = 0; i < SIZE; i++) {
        random = random * UINT64_C(6364136223846793005) + 1;
        bytes[i] = i / CHUNK_SPAN == 3 ? 0 : (uint8_t)(random >> 56); /* Zeros make equal chunks. */
    }
    choose_file(SIZE);
    put(&hosts[0], "", SIZE, false, 0);
    seed = path_in(&hosts[0], "");
    memmove(bytes + 1007, bytes + 1000, SIZE - 1007);
    bytes[SIZE / 3]++;
    choose_file(SIZE);
    put(&hosts[1], "", SIZE, first_source_is_damaged, 0);
    put(&hosts[2], "", SIZE, false, 0);
    start_hosts();
    return seed;
}

static void test_only_changed_chunks_are_fetched(void **state)
{
    free(start_with_seed(false));
    assert_int_equal(fetch(), 0);
    assert_in_range(asked_bytes, 1, 3 * CHUNK_SIZE_MAX);
    asked_bytes = 0;
    sources_are_old = true;
    assert_int_equal(fetch(), 0);
    assert_int_equal(asked_bytes, SIZE);
}

static void test_a_seed_changes_during_the_download(void **state)
{
    _cleanup_(freep) char *seed = start_with_seed(false);
    _cleanup_(closep) int fd = open(seed, O_WRONLY | O_CLOEXEC);

    for (int shrinks = 0; shrinks <= 1; shrinks++) {
        asked_bytes = 0;
        begin_fetch();
        RUN_UNTIL(asked_bytes > 0);
        assert_true((shrinks ? ftruncate(fd, SIZE / 4) : pwrite(fd, "damage", 6, SIZE / 2)) >= 0);
        assert_int_equal(end_fetch(), 0);
        assert_true(asked_bytes > SIZE);
    }
    assert_int_equal(hosts[2].accepted, 0); /* The first source was not blamed. */
}

static void test_a_seed_hides_no_damaged_source(void **state)
{
    free(start_with_seed(true));
    assert_int_equal(fetch(), 0);
    RUN_UNTIL(hosts[1].lost == 1);
}

static void test_a_download_with_a_seed_is_interrupted(void **state)
{
    free(start_with_seed(false));
    for (unsigned turns = 1; turns < 32; turns *= 2) {
        struct download *download = begin_fetch();

        for (unsigned i = 0; i < turns && !outcome.done; i++)
            uv_run(&loop, UV_RUN_ONCE);
        download_cancel(outcome.done ? NULL : download);
    }
    asked_bytes = 0;
    begin_fetch();
    RUN_UNTIL(asked_bytes > 0);
    port_close(TAKE_PTR(hosts[1].port), on_closed, NULL);
    assert_int_equal(end_fetch(), 0);
    assert_in_range(asked_bytes, 1, 4 * CHUNK_SIZE_MAX);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_the_next_source_has_the_file),
        TEST(test_no_source_has_the_file),
        TEST(test_the_own_copy_needs_no_connection),
        TEST(test_a_source_dies_in_the_middle),
        TEST(test_a_source_sends_wrong_bytes_and_dies),
        TEST(test_damaged_copies_are_passed_over_and_dropped),
        TEST(test_all_copies_are_damaged),
        TEST(test_damage_is_found_without_a_reader),
        TEST(test_abandoned_parts_are_removed),
        TEST(test_the_disk_keeps_space_for_raft),
        TEST(test_a_cancelled_download_is_silent),
        TEST(test_idle_readers_of_one_machine_delay_no_other),
        TEST(test_all_readers_of_one_machine_get_their_turn),
        TEST(test_only_a_reader_of_the_whole_file_can_complain),
        TEST(test_only_changed_chunks_are_fetched),
        TEST(test_a_seed_changes_during_the_download),
        TEST(test_a_seed_hides_no_damaged_source),
        TEST(test_a_download_with_a_seed_is_interrupted),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
