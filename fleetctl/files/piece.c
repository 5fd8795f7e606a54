/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/files/piece.h"

#include <assert.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include <zstd.h>

#include "base/alloc.h"
#include "base/times.h"
#include "protocol/chunks.h"
#include "protocol/upload_limits.h"

#define STEP_SIZE  ((size_t)ZSTD_BLOCKSIZE_MAX)         /* A flush after a whole block costs no bytes. */
#define STEP_BOUND (ZSTD_COMPRESSBOUND(STEP_SIZE) + 64) /* With the beginning and the end of the frame. */
#define LIST_SPANS 64u                                  /* Of one request. Their list has 128 KiB at most. */

void piece_done(struct piece *piece)
{
    (void)piece_finish(piece);
    free(piece->plain);
    free(piece->packed);
    ZSTD_freeCCtx(piece->zstd);
    *piece = (struct piece){0};
}

static int read_at(int fd, uint64_t offset, char *to, size_t size)
{
    for (size_t done = 0; done < size;) {
        const ssize_t n = pread(fd, to + done, size - done, (off_t)(offset + done));

        if (n == 0)
            return -ENODATA;
        if (n < 0 && errno != EINTR)
            return -errno;
        done += n > 0 ? (size_t)n : 0;
    }
    return 0;
}

static void reset(struct piece *piece, uint64_t offset)
{
    piece->plain = piece->plain ?: xmalloc(UPLOAD_UNCOMPRESSED_MAX);
    piece->packed = piece->packed ?: xmalloc(UPLOAD_BYTES_MAX);
    piece->offset = offset;
    piece->file_bytes = piece->size = piece->compress_ms = 0;
    piece->level = 0;
    piece->bytes = piece->plain;
    piece->is_compressed = piece->is_list = false;
}

/* Makes one frame, which grows for as long as a further step is sure to fit. */
static int compress_piece(struct piece *piece, const struct piece_order *order)
{
    const size_t size_max = MIN(order->size_max, UPLOAD_UNCOMPRESSED_MAX);
    const uint64_t begin_ms = now_ms();
    ZSTD_outBuffer out = {.dst = piece->packed, .size = order->pace.bytes_max};

    assert(out.size >= STEP_BOUND && out.size <= UPLOAD_BYTES_MAX);
    piece->zstd = piece->zstd ?: ZSTD_createCCtx();
    assert(piece->zstd != NULL);
    ZSTD_CCtx_reset(piece->zstd, ZSTD_reset_session_only);
    ZSTD_CCtx_setParameter(piece->zstd, ZSTD_c_compressionLevel, order->pace.level);
    ZSTD_CCtx_setParameter(piece->zstd, ZSTD_c_checksumFlag, 1);
    for (bool is_last = false; !is_last;) {
        char *step = piece->plain + piece->file_bytes;
        ZSTD_inBuffer in = {.src = step, .size = MIN(STEP_SIZE, size_max - piece->file_bytes)};
        const int r = read_at(order->fd, order->offset + piece->file_bytes, step, in.size);
        size_t unwritten;

        if (r < 0)
            return r;
        piece->file_bytes += in.size;
        is_last = piece->file_bytes == size_max || out.size - out.pos < 2 * STEP_BOUND;
        unwritten = ZSTD_compressStream2(piece->zstd, &out, &in, is_last ? ZSTD_e_end : ZSTD_e_flush);
        assert(unwritten == 0); /* Only a lack of memory makes it fail. */
    }
    piece->is_compressed = out.pos < piece->file_bytes;
    piece->bytes = piece->is_compressed ? piece->packed : piece->plain;
    piece->size = MIN(out.pos, piece->file_bytes);
    piece->level = order->pace.level;
    piece->compress_ms = now_ms() - begin_ms;
    return 0;
}

int piece_make(struct piece *piece, const struct piece_order *order)
{
    reset(piece, order->offset);
    if (order->pace.level > 0 && order->size_max > 0)
        return compress_piece(piece, order);
    piece->file_bytes = piece->size = MIN(order->size_max, order->pace.bytes_max);
    return read_at(order->fd, order->offset, piece->plain, piece->size);
}

int piece_make_list(struct piece *piece, int fd, uint64_t offset, uint64_t file_size)
{
    reset(piece, offset);
    piece->is_list = true;
    piece->bytes = piece->packed;
    for (unsigned i = 0; i < LIST_SPANS && offset < file_size; i++) {
        const size_t size = MIN(CHUNK_SPAN, file_size - offset);
        const int r = read_at(fd, offset, piece->plain, size);
        struct chunk_list list;

        if (r < 0)
            return r;
        chunks_cut(piece->plain, size, offset + size == file_size, &list);
        memcpy(piece->packed + piece->size, list.items, list.count * sizeof *list.items);
        piece->size += list.count * sizeof *list.items;
        offset += list.span;
    }
    return 0;
}

/* ---- in a thread ---- */

static void *run(void *data)
{
    struct piece *piece = data;

    piece->r = piece_make(piece, &piece->order);
    return NULL;
}

void piece_begin(struct piece *piece, const struct piece_order *order)
{
    sigset_t all, before;

    assert(!piece->has_thread);
    piece->order = *order;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    piece->has_thread = pthread_create(&piece->thread, NULL, run, piece) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

bool piece_finish(struct piece *piece)
{
    if (!piece->has_thread)
        return false;
    pthread_join(piece->thread, NULL);
    piece->has_thread = false;
    return piece->r == 0;
}
