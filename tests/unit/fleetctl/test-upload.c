/* SPDX-License-Identifier: Apache-2.0 */
/* The pieces of an upload, and the choice of their size and compression. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>

#include <cmocka.h>
#include <zstd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "fleetctl/files/piece.h"
#include "protocol/chunks.h"
#include "protocol/upload_limits.h"

#define MIB   ((size_t)1024 * 1024)
#define RATIO 3u /* Of the pretended compression. */

/* ---- the pace ---- */

struct link {
    uint64_t mbit, round_trip_ms;
    uint64_t disk_mb_per_s, level_3_mb_per_s; /* Level 9 takes five times as long. */
};

static uint64_t ms_for(size_t bytes, uint64_t mb_per_s)
{
    return (bytes + 500 * mb_per_s) / (1000 * mb_per_s);
}

static struct pace_sample travel(const struct link *link, struct pace_choice choice)
{
    struct pace_sample sample = {.level = choice.level,
                                 .bytes = choice.bytes_max,
                                 .file_bytes = choice.bytes_max * (choice.level > 0 ? RATIO : 1)};

    sample.host_ms = ms_for(sample.file_bytes, link->disk_mb_per_s);
    sample.took_ms = ms_for(8 * sample.bytes, link->mbit) + link->round_trip_ms + sample.host_ms;
    if (choice.level > 0)
        sample.compress_ms = ms_for(sample.file_bytes, link->level_3_mb_per_s) * (choice.level > 3 ? 5 : 1);
    return sample;
}

static void send_pieces(struct pace *pace, const struct link *link, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        const struct pace_sample sample = travel(link, pace_choose(pace));

        pace_add(pace, &sample);
    }
}

static void test_the_pace_fits_the_link(void **state)
{
    static const struct {
        const char *name;
        struct link link;
        int first_level, level;
        size_t bytes_max;
    } cases[] = {
        {"the local socket", {20000, 0, 1000, 200}, 0, 0, MIB},
        {"the local socket, and a slow disk", {20000, 0, 10, 200}, 0, 0, MIB},
        {"a fast network", {1000, 1, 500, 200}, 0, 0, MIB},
        {"a slow network", {100, 1, 500, 200}, 0, 3, UPLOAD_BYTES_MAX},
        {"a fast uplink, far away", {1000, 100, 500, 200}, 3, 3, UPLOAD_BYTES_MAX},
        {"a laptop", {20, 100, 500, 200}, 3, 9, UPLOAD_BYTES_MAX},
        {"a modem: no piece takes more than 5 s", {4, 100, 500, 200}, 3, 9, 2 * MIB},
        {"a telephone: no piece is larger than a plain one", {1, 300, 500, 200}, 9, 9, MIB},
        {"a computer that is too slow for level 9", {20, 100, 500, 20}, 3, 3, UPLOAD_BYTES_MAX},
        {"a computer that is slower than its link", {100, 1, 500, 5}, 0, 0, MIB},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct pace pace = {0};
        struct pace_choice first, choice;

        pace_add(&pace, &(struct pace_sample){.took_ms = cases[i].link.round_trip_ms + 50, .host_ms = 50});
        first = pace_choose(&pace);
        send_pieces(&pace, &cases[i].link, 12);
        choice = pace_choose(&pace);
        if (first.level != cases[i].first_level || first.bytes_max != MIB || choice.level != cases[i].level ||
            choice.bytes_max != cases[i].bytes_max)
            fail_msg("%s: level %d with %zu bytes, then %d with %zu", cases[i].name, first.level,
                     first.bytes_max, choice.level, choice.bytes_max);
    }
}

static void test_the_pace_follows_changes(void **state)
{
    const struct link laptop = {20, 100, 500, 200}, busy = {20, 100, 500, 1}, telephone = {1, 300, 500, 200},
                      cable = {1000, 1, 500, 200};
    struct pace pace = {0};

    assert_int_equal(pace_choose(&pace).level, 0);
    send_pieces(&pace, &laptop, 10);
    send_pieces(&pace, &busy, 2);
    assert_int_equal(pace_choose(&pace).level, 0);
    send_pieces(&pace, &laptop, 32);
    assert_int_equal(pace_choose(&pace).level, 9);
    send_pieces(&pace, &telephone, 1);
    assert_int_equal(pace_choose(&pace).bytes_max, MIB);
    send_pieces(&pace, &cable, 64);
    assert_int_equal(pace_choose(&pace).level, 0);
}

/* The next piece is begun before the response to a slow one arrives. */
static void test_two_slow_pieces_bar_one_level(void **state)
{
    const struct link slow = {20, 100, 500, 20};
    const struct pace_sample sample = travel(&slow, (struct pace_choice){9, UPLOAD_BYTES_MAX});
    struct pace pace = {0};

    pace_add(&pace, &sample);
    pace_add(&pace, &sample);
    assert_int_equal(pace_choose(&pace).level, 3);
}

static void test_a_host_that_claims_more_time_than_has_passed(void **state)
{
    struct pace pace = {0};

    pace_add(&pace, &(struct pace_sample){.bytes = MIB, .took_ms = 1, .host_ms = UINT64_MAX});
    assert_int_equal(pace_choose(&pace).level, 0);
}

/* ---- pieces ---- */

/* Each byte has 'bits' random bits. The caller owns the bytes and the descriptor. */
static int make_file(size_t size, unsigned bits, char **ret)
{
    const int fd = memfd_create("file", MFD_CLOEXEC);
    char *bytes = xmalloc(size + 1);
    uint64_t random = 1;

    for (size_t i = 0; i < size; i++) {
        random = random * UINT64_C(6364136223846793005) + 1;
        bytes[i] = (char)(random >> 56 >> (8 - bits));
    }
    assert_int_equal(file_write_all(fd, bytes, size), 0);
    *ret = bytes;
    return fd;
}

static void check_content(const struct piece *piece, const char *file)
{
    _cleanup_(freep) char *plain = xmalloc(piece->file_bytes + 1);

    if (piece->is_compressed) {
        assert_true(piece->size < piece->file_bytes);
        assert_int_equal(ZSTD_findFrameCompressedSize(piece->bytes, piece->size), piece->size);
        assert_int_equal(ZSTD_decompress(plain, piece->file_bytes, piece->bytes, piece->size),
                         piece->file_bytes);
    } else {
        assert_int_equal(piece->size, piece->file_bytes);
        memcpy(plain, piece->bytes, piece->size);
    }
    assert_int_equal(memcmp(plain, file + piece->offset, piece->file_bytes), 0);
}

static void test_pieces_keep_their_limits(void **state)
{
    static const struct {
        unsigned bits;
        size_t size;
        struct pace_choice pace;
        bool is_compressed;
        size_t file_bytes_least, file_bytes_most;
    } cases[] = {
        {0, 0, {3, MIB}, false, 0, 0},
        {0, 1, {3, MIB}, false, 1, 1},
        {0, 3 * MIB, {0, MIB}, false, MIB, MIB},
        {0, 300001, {9, MIB}, true, 300001, 300001},
        {0, 17 * MIB, {3, MIB}, true, UPLOAD_UNCOMPRESSED_MAX, UPLOAD_UNCOMPRESSED_MAX},
        {4, 3 * MIB, {3, MIB}, true, 3 * MIB / 2, 2 * MIB},
        {8, 3 * MIB, {9, MIB}, false, 3 * MIB / 4, MIB},
        {8, 5 * MIB, {3, UPLOAD_BYTES_MAX}, false, 7 * MIB / 2, UPLOAD_BYTES_MAX},
    };
    _cleanup_(piece_done) struct piece piece = {0};

    for (size_t i = 0; i < 2 * ARRAY_SIZE(cases); i++) {
        const typeof(*cases) *c = &cases[i / 2];
        _cleanup_(freep) char *file = NULL;
        _cleanup_(closep) int fd = make_file(7 + c->size, c->bits, &file);
        const struct piece_order order = {.fd = fd, .offset = 7, .size_max = c->size, .pace = c->pace};

        if (i % 2 == 0) {
            assert_int_equal(piece_make(&piece, &order), 0);
        } else {
            piece_begin(&piece, &order);
            assert_true(piece_finish(&piece));
        }
        assert_false(piece_finish(&piece));
        assert_int_equal(piece.is_compressed, c->is_compressed);
        assert_in_range(piece.file_bytes, c->file_bytes_least, c->file_bytes_most);
        assert_in_range(piece.size, 0, c->pace.bytes_max);
        check_content(&piece, file);
    }
}

static void test_a_file_that_has_shrunk(void **state)
{
    _cleanup_(piece_done) struct piece piece = {0};
    _cleanup_(freep) char *file = NULL;
    _cleanup_(closep) int fd = make_file(MIB / 2, 1, &file);
    struct piece_order order = {.fd = fd, .size_max = MIB, .pace = {0, MIB}};

    assert_int_equal(piece_make(&piece, &order), -ENODATA);
    assert_int_equal(piece_make_list(&piece, fd, 0, MIB), -ENODATA);
    order.pace.level = 3;
    piece_begin(&piece, &order);
    assert_false(piece_finish(&piece));
    order.size_max = MIB / 2; /* The unfinished frame leaves no trace. */
    assert_int_equal(piece_make(&piece, &order), 0);
    check_content(&piece, file);
}

/* The host cuts its seeds span by span, and must find the same chunks. */
static void test_one_list_has_many_spans(void **state)
{
    const size_t size = 5 * CHUNK_SPAN + 17;
    _cleanup_(piece_done) struct piece piece = {0};
    _cleanup_(freep) char *file = NULL;
    _cleanup_(closep) int fd = make_file(size, 8, &file);
    size_t listed = 0;

    assert_int_equal(piece_make_list(&piece, fd, 0, size), 0);
    assert_true(piece.is_list && piece.file_bytes == 0 && chunks_are_valid(piece.bytes, piece.size, size));
    for (size_t offset = 0; offset < size;) {
        struct chunk_list list;

        chunks_cut(file + offset, MIN(CHUNK_SPAN, size - offset), size - offset <= CHUNK_SPAN, &list);
        assert_memory_equal(piece.bytes + listed, list.items, list.count * sizeof *list.items);
        listed += list.count * sizeof *list.items;
        offset += list.span;
    }
    assert_int_equal(listed, piece.size);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_pace_fits_the_link),
        cmocka_unit_test(test_the_pace_follows_changes),
        cmocka_unit_test(test_two_slow_pieces_bar_one_level),
        cmocka_unit_test(test_a_host_that_claims_more_time_than_has_passed),
        cmocka_unit_test(test_pieces_keep_their_limits),
        cmocka_unit_test(test_a_file_that_has_shrunk),
        cmocka_unit_test(test_one_list_has_many_spans),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
