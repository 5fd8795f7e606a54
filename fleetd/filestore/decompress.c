/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/decompress.h"

#include <errno.h>
#include <stdint.h>

#include <nettle/macros.h>
#include <zstd.h>
#include <zstd_errors.h>

static int damaged(size_t code, struct err *err)
{
    return err_set(err, -EINVAL, "the compressed piece is damaged (%s): send it again",
                   ZSTD_getErrorName(code));
}

int piece_decompress(const void *frame, size_t frame_size, void *to, size_t size, struct err *err)
{
    size_t n;

    /* libzstd would also run its decoders for the formats before RFC 8878. */
    if (frame_size < sizeof(uint32_t) || LE_READ_UINT32((const uint8_t *)frame) != ZSTD_MAGICNUMBER)
        return err_set(err, -EINVAL, "the bytes are no zstd frame: leave \"uncompressedSize\" out");
    n = ZSTD_findFrameCompressedSize(frame, frame_size);
    if (ZSTD_isError(n))
        return damaged(n, err);
    if (n < frame_size)
        return err_set(err, -EINVAL, "bytes follow the zstd frame: send one frame in each request");
    /* Unlike the streaming decoder, this one allocates no window. */
    n = ZSTD_decompress(to, size, frame, frame_size);
    if (ZSTD_isError(n) && ZSTD_getErrorCode(n) != ZSTD_error_dstSize_tooSmall)
        return damaged(n, err);
    if (n != size)
        return err_set(err, -EINVAL, "the zstd frame has %s than %zu bytes: correct \"uncompressedSize\"",
                       ZSTD_isError(n) ? "more" : "fewer", size);
    return 0;
}
