/* SPDX-License-Identifier: Apache-2.0 */
/* How the files of units get onto a host's disk, and off it again. The leader and the file store are fakes.
 */
#include <config.h>

#include <fcntl.h>
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/file.h"
#include "fleetd/agent/trees/trees.h"
#include "tests/unit/support/remove-directory.h"
#include "units/files/manifest.h"

#define PROGRAM "a large program"

/* A manifest with the file conf/it's "a" file, an empty directory, and perhaps the program. */
struct sample {
    const char *conf;
    char hash[FILE_HASH_SIZE];
    char *manifest;
    size_t size;
};

struct world {
    uv_loop_t loop;
    char directory[32];
    struct trees *trees;
    struct sample samples[2];
    char asked[FILE_HASH_SIZE];
    unsigned asks, fetches, cancels;
    int fd;
    void (*done)(int r, const char *why, void *data);
    void *done_data;
};

static bool ask(const char *hash, void *data)
{
    struct world *world = data;

    memcpy(world->asked, hash, sizeof world->asked);
    world->asks++;
    return true;
}

static void *fetch(const char *hash, uint64_t size, int fd, void (*progress)(const char *text, void *data),
                   void (*done)(int r, const char *why, void *data), void *done_data, void *data)
{
    struct world *world = data;

    world->fetches++;
    world->fd = fd;
    world->done = done;
    world->done_data = done_data;
    return world;
}

static void cancel(void *handle, void *data)
{
    ((struct world *)data)->cancels++;
}

static void ignore(void *data)
{
}

static void make_sample(struct sample *sample, char *path, const char *conf)
{
    _cleanup_(manifest_done) struct manifest manifest = {0};
    struct manifest_entry program = {path, MANIFEST_PROGRAM, true, strlen(PROGRAM), ""},
                          file = {.path = "conf/it's \"a\" file", .size = strlen(conf)};

    file_hash(PROGRAM, program.size, program.hash);
    file_hash(conf, file.size, file.hash);
    manifest_add(&manifest, &program);
    manifest_add(&manifest, &file);
    manifest_add(&manifest, &(struct manifest_entry){.path = "empty/too", .kind = MANIFEST_DIRECTORY});
    sample->conf = conf;
    free(sample->manifest);
    sample->manifest = manifest_encode(&manifest, &sample->size);
    file_hash(sample->manifest, sample->size, sample->hash);
}

static int setup(void **state)
{
    static const struct trees_source source = {.ask = ask, .fetch = fetch, .cancel = cancel};
    struct world *world = *state = NEW0(struct world);

    umask(077); /* As in fleetd.service. */
    strcpy(world->directory, "/tmp/test-trees-XXXXXX");
    assert_non_null(mkdtemp(world->directory));
    uv_loop_init(&world->loop);
    world->trees = trees_new(&world->loop, world->directory, &source, world);
    make_sample(&world->samples[0], "bin/web", "one\r\n");
    make_sample(&world->samples[1], "bin/web", "");
    return 0;
}

static int teardown(void **state)
{
    struct world *world = *state;

    trees_close(world->trees, ignore, NULL);
    uv_run(&world->loop, UV_RUN_DEFAULT);
    assert_int_equal(uv_loop_close(&world->loop), 0);
    remove_directory(world->directory);
    free(world->samples[0].manifest);
    free(world->samples[1].manifest);
    free(world);
    return 0;
}

static void settle(struct world *world)
{
    uv_run(&world->loop, UV_RUN_DEFAULT);
}

static void reply(struct world *world, const struct sample *sample, const char *conf)
{
    ProtobufCBinaryData file = {.len = strlen(conf), .data = (uint8_t *)conf};
    Fleet__FilesReply message = FLEET__FILES_REPLY__INIT;

    assert_string_equal(world->asked, sample->hash);
    message.manifest_hash = (char *)sample->hash;
    message.manifest = (ProtobufCBinaryData){.len = sample->size, .data = (uint8_t *)sample->manifest};
    message.files = &file;
    message.n_files = 1;
    trees_receive(world->trees, &message);
}

static struct tree_request *request(struct world *world, const struct sample *sample)
{
    struct tree_request *ret = trees_request(world->trees, sample->hash, ignore, NULL);

    settle(world);
    reply(world, sample, sample->conf);
    settle(world);
    return ret;
}

static void deliver_program(struct world *world)
{
    assert_int_equal(file_write_all(world->fd, PROGRAM, strlen(PROGRAM)), 0);
    world->done(0, "", world->done_data);
    settle(world);
}

static void assert_status(const struct tree_request *request, enum tree_status status, const char *part)
{
    const char *text;

    assert_int_equal(tree_request_status(request, &text), status);
    assert_true(part == NULL || strstr(text, part) != NULL);
}

/* All zero if there is no such file. */
static struct stat stat_of(const struct world *world, const char *top, const char *path)
{
    _cleanup_(freep) char *whole = xasprintf("%s/%s/%s", world->directory, top, path);
    struct stat st = {0};

    lstat(whole, &st);
    return st;
}

static void assert_nothing_is_left(const struct world *world)
{
    _cleanup_(freep) char *large = xasprintf("%s/.large", world->directory);

    assert_int_equal(rmdir(large), 0);
    assert_int_equal(rmdir(world->directory), 0);
}

static void test_modes_and_bytes(void **state)
{
    struct world *world = *state;
    const char *hash = world->samples[0].hash;
    struct tree_request *one = request(world, &world->samples[0]);

    assert_status(one, TREE_WAITING, NULL);
    assert_int_equal(stat_of(world, hash, "").st_mode, 0);
    deliver_program(world);
    assert_status(one, TREE_READY, NULL);
    assert_int_equal(stat_of(world, hash, "").st_mode, S_IFDIR | 0755);
    assert_int_equal(stat_of(world, hash, "empty/too").st_mode, S_IFDIR | 0755);
    assert_int_equal(stat_of(world, hash, "bin/web").st_mode, S_IFREG | 0755);
    assert_int_equal(stat_of(world, hash, "conf/it's \"a\" file").st_mode, S_IFREG | 0644);
    assert_int_equal(stat_of(world, hash, "conf/it's \"a\" file").st_size, 5);
    tree_request_release(one);
    one = trees_request(world->trees, hash, ignore, NULL);
    assert_status(one, TREE_READY, NULL);
    tree_request_release(one);
}

static void test_only_the_owner_enters_private_directories(void **state)
{
    static const struct {
        const char *directory;
        mode_t mode;
    } rows[] = {{".fleet-private", 0700},
                {".images/0123456789ab-0123456789abcdef0123", 0700},
                {".images/holiday", 0755},
                {"bin/.fleet-private", 0755}};
    struct world *world = *state;

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(freep) char *path = xasprintf("%s/file", rows[i].directory);
        struct tree_request *one;

        make_sample(&world->samples[0], path, "one");
        one = request(world, &world->samples[0]);
        if (i == 0)
            deliver_program(world);
        assert_status(one, TREE_READY, NULL);
        assert_int_equal(stat_of(world, world->samples[0].hash, rows[i].directory).st_mode,
                         S_IFDIR | rows[i].mode);
        tree_request_release(one);
    }
    assert_int_equal(stat_of(world, ".large", "").st_mode, S_IFDIR | 0700);
}

static void test_a_program_is_fetched_once_and_goes_with_its_last_tree(void **state)
{
    struct world *world = *state;
    struct tree_request *one = request(world, &world->samples[0]), *two = request(world, &world->samples[1]);
    _cleanup_(strlist_done) struct strlist used = {0};

    deliver_program(world);
    assert_status(two, TREE_READY, NULL);
    assert_int_equal(world->fetches, 1);
    tree_request_release(one);
    strlist_add(&used, world->samples[0].hash);
    trees_collect(world->trees, &used);
    settle(world);
    assert_int_equal(stat_of(world, world->samples[1].hash, "bin/web").st_nlink, 3);
    tree_request_release(two);
    trees_collect(world->trees, &used);
    settle(world);
    assert_int_equal(stat_of(world, world->samples[0].hash, "bin/web").st_nlink, 2);
    trees_collect(world->trees, &(struct strlist){0});
    settle(world);
    assert_nothing_is_left(world);
}

static void test_a_changed_program_is_not_passed_on_to_the_next_tree(void **state)
{
    struct world *world = *state;
    struct tree_request *one = request(world, &world->samples[0]), *two;
    _cleanup_(freep) char *path = xasprintf("%s/%s/bin/web", world->directory, world->samples[0].hash);

    deliver_program(world);
    assert_int_equal(truncate(path, 1), 0);
    two = request(world, &world->samples[1]);
    assert_status(two, TREE_WAITING, "this host's copy of bin/web has changed");
    assert_int_equal(world->fetches, 2);
    deliver_program(world);
    assert_status(two, TREE_READY, NULL);
    assert_int_equal(stat_of(world, world->samples[1].hash, "bin/web").st_size, strlen(PROGRAM));
    tree_request_release(one);
    tree_request_release(two);
}

/* Overwrites a layer of the first tree, and returns whether the second tree fetches it again. */
static bool notices_changed_layer(struct world *world, bool keeps_time)
{
    _cleanup_(freep) char *path = NULL;
    _cleanup_(closep) int fd = -1;
    struct tree_request *one;
    struct timespec time;

    make_sample(&world->samples[0], ".images/a/layer", "one");
    make_sample(&world->samples[1], ".images/b/layer", "two");
    one = request(world, &world->samples[0]);
    deliver_program(world);
    path = xasprintf("%s/%s/.images/a/layer", world->directory, world->samples[0].hash);
    time = stat_of(world, world->samples[0].hash, ".images/a/layer").st_mtim;
    time.tv_sec += !keeps_time;
    fd = open(path, O_WRONLY | O_CLOEXEC);
    assert_int_equal(write(fd, "?", 1), 1);
    assert_int_equal(futimens(fd, (struct timespec[]){time, time}), 0);
    tree_request_release(request(world, &world->samples[1]));
    tree_request_release(one);
    return world->fetches == 2;
}

static void test_a_shared_layer_is_not_read_again(void **state)
{
    assert_false(notices_changed_layer(*state, true));
}

static void test_a_changed_layer_is_fetched_again(void **state)
{
    assert_true(notices_changed_layer(*state, false));
}

static void test_a_changed_tree_is_repaired_in_place(void **state)
{
    struct world *world = *state;
    const struct sample *sample = &world->samples[0];
    struct tree_request *one = request(world, sample);
    _cleanup_(freep) char *path = xasprintf("%s/%s/bin/web", world->directory, sample->hash);
    ino_t directory;

    deliver_program(world);
    directory = stat_of(world, sample->hash, "bin").st_ino;
    tree_request_verify(one);
    assert_status(one, TREE_READY, NULL);
    tree_request_release(one);

    assert_int_equal(truncate(path, 1), 0);
    assert_false(trees_restore(world->trees, sample->hash));
    one = request(world, sample);
    deliver_program(world);
    assert_status(one, TREE_READY, NULL);
    assert_int_equal(stat_of(world, sample->hash, "bin/web").st_size, strlen(PROGRAM));
    assert_int_equal(stat_of(world, sample->hash, "bin").st_ino, directory);
    tree_request_release(one);
}

static void test_a_file_that_others_can_change_is_replaced(void **state)
{
    struct world *world = *state;
    const struct sample *sample = &world->samples[0];
    struct tree_request *one = request(world, sample);
    _cleanup_(freep) char *path = xasprintf("%s/%s/bin/web", world->directory, sample->hash);

    deliver_program(world);
    for (unsigned i = 0; i < (geteuid() == 0 ? 3u : 2u); i++) {
        assert_int_equal(i == 2 ? chown(path, 1000, 1000) : chmod(path, i == 0 ? 0757 : 04755), 0);
        tree_request_release(one);
        assert_false(trees_restore(world->trees, sample->hash));
        one = request(world, sample);
        deliver_program(world);
        assert_status(one, TREE_READY, NULL);
        assert_int_equal(stat_of(world, sample->hash, "bin/web").st_mode, S_IFREG | 0755);
        assert_int_equal(stat_of(world, sample->hash, "bin/web").st_uid, geteuid());
    }
    tree_request_release(one);
}

static void test_a_repair_follows_no_link(void **state)
{
    struct world *world = *state;
    const struct sample *sample = &world->samples[0];
    struct tree_request *one = request(world, sample);
    _cleanup_(freep) char *path = xasprintf("%s/%s/bin", world->directory, sample->hash);

    deliver_program(world);
    remove_directory(path);
    assert_int_equal(symlink("..", path), 0);
    tree_request_verify(one);
    tree_request_release(request(world, sample));
    assert_status(one, TREE_READY, NULL);
    assert_int_equal(stat_of(world, sample->hash, "bin").st_mode, S_IFDIR | 0755);
    assert_int_equal(stat_of(world, ".", "web").st_mode, 0);
    tree_request_release(one);
}

static void test_a_source_that_is_away_fails_no_rollout(void **state)
{
    struct world *world = *state;
    struct tree_request *one = request(world, &world->samples[0]);

    world->done(-EAGAIN, "connection refused", world->done_data);
    assert_status(one, TREE_WAITING, "cannot fetch bin/web: connection refused; retrying");
    tree_request_release(one);
}

static void test_another_tree_continues_a_cancelled_download(void **state)
{
    struct world *world = *state;
    struct tree_request *one = request(world, &world->samples[0]), *two = request(world, &world->samples[1]);

    tree_request_release(one);
    settle(world);
    assert_true(world->cancels == 1 && world->fetches == 2);
    tree_request_release(two);
    settle(world);
    assert_nothing_is_left(world);
}

static void test_failures(void **state)
{
    struct world *world = *state;
    struct tree_request *one = request(world, &world->samples[0]), *two;

    world->done(-ENOENT, "", world->done_data);
    assert_status(one, TREE_LACKING, "file bin/web is missing from the file store");
    tree_request_release(one);
    one = request(world, &world->samples[0]);
    world->done(-ENOSPC, "the disk is full", world->done_data);
    assert_status(one, TREE_FAILED, "cannot fetch bin/web: the disk is full");
    tree_request_release(one);

    two = trees_request(world->trees, world->samples[1].hash, ignore, NULL);
    settle(world);
    reply(world, &world->samples[1], "other bytes");
    assert_status(two, TREE_FAILED, "does not match its hash");
    tree_request_release(two);
    settle(world);
    assert_nothing_is_left(world);
}

static void test_a_new_leader_is_asked_again(void **state)
{
    struct world *world = *state;
    struct tree_request *one = trees_request(world->trees, world->samples[0].hash, ignore, NULL),
                        *two = trees_request(world->trees, world->samples[1].hash, ignore, NULL);

    settle(world);
    assert_int_equal(world->asks, 1);
    trees_session_opened(world->trees);
    settle(world);
    assert_int_equal(world->asks, 2);
    tree_request_release(one);
    tree_request_release(two);
}

static void test_a_refusal_fails_no_rollout(void **state)
{
    struct world *world = *state;
    struct tree_request *one = trees_request(world->trees, world->samples[0].hash, ignore, NULL);
    Fleet__FilesReply message = FLEET__FILES_REPLY__INIT;

    settle(world);
    message.manifest_hash = world->samples[0].hash;
    message.refused = true;
    trees_receive(world->trees, &message);
    assert_status(one, TREE_WAITING, "has not assigned these files");
    settle(world);
    assert_int_equal(world->asks, 2);
    tree_request_release(one);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_modes_and_bytes),
        TEST(test_only_the_owner_enters_private_directories),
        TEST(test_a_program_is_fetched_once_and_goes_with_its_last_tree),
        TEST(test_another_tree_continues_a_cancelled_download),
        TEST(test_a_changed_program_is_not_passed_on_to_the_next_tree),
        TEST(test_a_source_that_is_away_fails_no_rollout),
        TEST(test_a_shared_layer_is_not_read_again),
        TEST(test_a_changed_layer_is_fetched_again),
        TEST(test_a_changed_tree_is_repaired_in_place),
        TEST(test_a_file_that_others_can_change_is_replaced),
        TEST(test_a_repair_follows_no_link),
        TEST(test_failures),
        TEST(test_a_new_leader_is_asked_again),
        TEST(test_a_refusal_fails_no_rollout),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
