/* SPDX-License-Identifier: Apache-2.0 */
/* What a host makes of a compressed piece of an upload: bombs, damaged frames, and good ones. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <zstd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/filestore/decompress.h"
#include "fleetd/filestore/piece_body.h"
#include "protocol/upload_limits.h"

#define HASH       "0000000000000000000000000000000000000000000000000000000000000000"
#define GUARD_SIZE 64u
#define BYTES(s)   s, sizeof(s) - 1

/* The parts of a frame (RFC 8878, section 3.1.1). */
#define MAGIC       "\x28\xb5\x2f\xfd"
#define UNSIZED     MAGIC "\x00\x38"  /* A window of 128 KiB. */
#define SIZED(size) MAGIC "\x20" size /* One byte for the size. */
#define ABC        \
    "\x19\x00\x00" \
    "abc" /* The last block, raw. */
#define RUN        \
    "\x02\x00\x10" \
    "x" /* A block of 128 KiB of one byte. */
#define LAST_RUN   \
    "\x03\x00\x10" \
    "x"

static void test_bodies(void **state)
{
    static const struct {
        const char *members, *refusal;
        size_t file_bytes;
    } cases[] = {
        {"\"size\":3", NULL, 3},
        {"\"size\":3,\"uncompressedSize\":0", NULL, 3},
        {"\"size\":3,\"isList\":true,\"offset\":3", NULL, 0},
        {"\"size\":1,\"uncompressedSize\":1", NULL, 1},
        {"\"size\":100,\"offset\":60,\"uncompressedSize\":40", NULL, 40},
        {"\"size\":100,\"offset\":60,\"uncompressedSize\":41", "beyond the end of the file", 0},
        {"\"size\":100,\"offset\":101,\"uncompressedSize\":1", "beyond the end of the file", 0},
        {"\"size\":8000000000,\"uncompressedSize\":16777216", NULL, UPLOAD_UNCOMPRESSED_MAX},
        {"\"size\":8000000000,\"uncompressedSize\":16777217", "above the limit of 16777216", 0},
        {"\"size\":8000000000,\"uncompressedSize\":4294967297", "above the limit of 16777216", 0},
        {"\"size\":100,\"uncompressedSize\":-1", "uncompressedSize", 0},
        {"\"size\":100,\"uncompressedSize\":true", "uncompressedSize", 0},
        {"\"size\":100,\"uncompressedSize\":32,\"isList\":true", "cannot be compressed", 0},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *body = xasprintf("{\"sha256\":\"" HASH "\",%s}\nabc", cases[i].members);
        struct piece_body piece = {0};
        struct err err = {0};
        const int r = piece_body_parse(body, strlen(body), &piece, &err);

        if (r != (cases[i].refusal != NULL ? -EINVAL : 0) || strstr(err.text, cases[i].refusal ?: "") == NULL)
            fail_msg("%s: %d, \"%s\"", cases[i].members, r, err.text);
        assert_int_equal(piece.file_bytes, cases[i].file_bytes);
    }
}

/* Checks that nothing is written behind the announced size. The caller owns *ret. */
static int decompress(const void *frame, size_t frame_size, size_t size, char **ret, struct err *err)
{
    static const char guard[GUARD_SIZE];
    char *to = xcalloc(1, size + GUARD_SIZE);
    const int r = piece_decompress(frame, frame_size, to, size, err);

    assert_memory_equal(to + size, guard, GUARD_SIZE);
    *ret = to;
    return r;
}

static void test_frames(void **state)
{
    static const struct {
        const char *name, *frame;
        size_t frame_size, size;
        const char *refusal;
    } cases[] = {
        {"with its size", BYTES(SIZED("\x03") ABC), 3, NULL},
        {"without its size", BYTES(UNSIZED ABC), 3, NULL},
        {"a window of 1 GiB, which is not allocated", BYTES(MAGIC "\x00\xa0" ABC), 3, NULL},
        {"nothing", BYTES(""), 3, "no zstd frame"},
        {"plain bytes", BYTES("abcdefgh"), 8, "no zstd frame"},
        {"gzip", BYTES("\x1f\x8b\x08\x00\x00\x00\x00\x00"), 3, "no zstd frame"},
        {"the format of zstd 0.7", BYTES("\x27\xb5\x2f\xfd\x00\x38" ABC), 3, "no zstd frame"},
        {"a skippable frame first", BYTES("\x50\x2a\x4d\x18\0\0\0\0" UNSIZED ABC), 3, "no zstd frame"},
        {"two frames", BYTES(UNSIZED ABC UNSIZED ABC), 6, "bytes follow"},
        {"a byte after the frame", BYTES(UNSIZED ABC "x"), 3, "bytes follow"},
        {"only the magic number", BYTES(MAGIC), 3, "damaged"},
        {"no last block", BYTES(UNSIZED RUN), 131072, "damaged"},
        {"a reserved type of block",
         BYTES(UNSIZED "\x1f\x00\x00"
                       "abc"),
         3, "damaged"},
        {"a compressed block of garbage", BYTES(UNSIZED "\x1d\x00\x00\xff\xff\xff"), 3, "damaged"},
        {"a wrong checksum", BYTES(MAGIC "\x04\x38" ABC "sum!"), 3, "damaged"},
        {"a dictionary", BYTES(MAGIC "\x01\x38\x07" ABC), 3, "damaged"},
        {"a wrong size in the frame", BYTES(SIZED("\x04") ABC), 3, "damaged"},
        {"a size of 1 TiB in the frame", BYTES(MAGIC "\xc0\x38\0\0\0\0\0\x01\0\0" ABC), 3, "damaged"},
        {"one byte too few", BYTES(UNSIZED ABC), 4, "fewer than 4 bytes"},
        {"one byte too many", BYTES(UNSIZED ABC), 2, "more than 2 bytes"},
        {"a small bomb", BYTES(UNSIZED RUN RUN LAST_RUN), 131073, "more than 131073 bytes"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(freep) char *plain = NULL;
        struct err err = {0};
        const int r = decompress(cases[i].frame, cases[i].frame_size, cases[i].size, &plain, &err);

        if (r != (cases[i].refusal != NULL ? -EINVAL : 0) || strstr(err.text, cases[i].refusal ?: "") == NULL)
            fail_msg("%s: %d, \"%s\"", cases[i].name, r, err.text);
        if (r == 0)
            assert_string_equal(plain, "abc");
    }
}

/* The largest request holds 120 GiB. */
static void test_the_largest_bomb(void **state)
{
    _cleanup_(strbuf_done) struct strbuf frame = {0};
    _cleanup_(freep) char *plain = NULL;
    struct err err = {0};

    strbuf_add_bytes(&frame, BYTES(UNSIZED));
    while (frame.size + 2 * sizeof RUN < UPLOAD_BYTES_MAX)
        strbuf_add_bytes(&frame, BYTES(RUN));
    strbuf_add_bytes(&frame, BYTES(LAST_RUN));
    assert_int_equal(decompress(frame.text, frame.size, UPLOAD_UNCOMPRESSED_MAX, &plain, &err), -EINVAL);
    assert_non_null(strstr(err.text, "more than 16777216 bytes"));
}

static void test_each_cut_and_each_flipped_bit(void **state)
{
    _cleanup_(strbuf_done) struct strbuf text = {0};
    ZSTD_CCtx *zstd = ZSTD_createCCtx();
    uint8_t frame[1024];
    size_t size;

    for (unsigned i = 0; i < 200; i++)
        strbuf_addf(&text, "line %u\n", i * i);
    ZSTD_CCtx_setParameter(zstd, ZSTD_c_checksumFlag, 1);
    size = ZSTD_compress2(zstd, frame, sizeof frame, text.text, text.size);
    ZSTD_freeCCtx(zstd);
    assert_false(ZSTD_isError(size));
    for (size_t cut = 0; cut <= size; cut++) {
        _cleanup_(freep) char *plain = NULL;

        assert_int_equal(decompress(frame, cut, text.size, &plain, NULL), cut < size ? -EINVAL : 0);
    }
    for (size_t bit = 0; bit < 8 * size; bit++) {
        _cleanup_(freep) char *plain = NULL;

        frame[bit / 8] ^= 1u << bit % 8;
        if (decompress(frame, size, text.size, &plain, NULL) == 0) /* Some bits have no meaning. */
            assert_string_equal(plain, text.text);
        frame[bit / 8] ^= 1u << bit % 8;
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_bodies),
        cmocka_unit_test(test_frames),
        cmocka_unit_test(test_the_largest_bomb),
        cmocka_unit_test(test_each_cut_and_each_flipped_bit),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
