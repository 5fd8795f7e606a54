/* SPDX-License-Identifier: Apache-2.0 */
/* An input is the body of POST /uploads. An accepted piece stays within its file and within the limit, and a
 * compressed one fills exactly the size that it has announced. */
#include <config.h>

#include <assert.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/filestore/decompress.h"
#include "fleetd/filestore/piece_body.h"
#include "protocol/upload_limits.h"
#include "tests/fuzz/fuzz.h"

static void check_frame(const struct piece_body *piece)
{
    _cleanup_(freep) char *zeros = xcalloc(1, piece->file_bytes), *ones = NULL;
    struct err err = {0};
    int r = piece_decompress(piece->bytes, piece->size, zeros, piece->file_bytes, &err);

    if (r < 0) {
        assert(err.text[0] != '\0');
        return;
    }
    /* No byte of the buffer's earlier content may reach the file. */
    ones = memset(xmalloc(piece->file_bytes), 0xff, piece->file_bytes);
    r = piece_decompress(piece->bytes, piece->size, ones, piece->file_bytes, NULL);
    assert(r == 0 && memcmp(zeros, ones, piece->file_bytes) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct piece_body piece;

    if (piece_body_parse((const char *)data, size, &piece, NULL) < 0)
        return 0;
    assert(piece.offset <= piece.id.size && piece.file_bytes <= piece.id.size - piece.offset);
    assert(piece.bytes + piece.size == (const char *)data + size);
    if (piece.is_compressed) {
        assert(piece.file_bytes > 0 && piece.file_bytes <= UPLOAD_UNCOMPRESSED_MAX);
        check_frame(&piece);
    }
    return 0;
}
