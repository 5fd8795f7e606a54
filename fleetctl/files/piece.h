/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the bytes of one request to /uploads from a local file: a piece as it is, a compressed one, or a list
 * of chunks. A thread can make the next piece while the previous one travels. */
#pragma once

#include <pthread.h>
#include <stdbool.h>

#include "fleetctl/files/pace.h"

struct piece_order {
    int fd;
    uint64_t offset, size_max; /* The piece may end earlier. */
    struct pace_choice pace;
};

/* All zero is an empty one. It keeps its buffers for the next order. */
struct piece {
    uint64_t offset;
    size_t file_bytes; /* It stands for so many bytes of the file. */
    const char *bytes;
    size_t size;
    bool is_compressed, is_list;
    int level;
    uint64_t compress_ms;

    /* Private. */
    char *plain, *packed;
    struct ZSTD_CCtx_s *zstd;
    struct piece_order order;
    bool has_thread;
    pthread_t thread;
    int r;
};

void piece_done(struct piece *piece);

/* Both fail with the errno of the read, or with -ENODATA if the file ends early. A piece is compressed only
 * if that makes it smaller. */
int piece_make(struct piece *piece, const struct piece_order *order);
int piece_make_list(struct piece *piece, int fd, uint64_t offset, uint64_t file_size);

/* piece_make() in a thread. Until piece_finish(), the piece must not be touched, and the file must stay open.
 * piece_finish() returns whether a piece was begun, and has been made. */
void piece_begin(struct piece *piece, const struct piece_order *order);
bool piece_finish(struct piece *piece);
