/* SPDX-License-Identifier: Apache-2.0 */
/* Content-defined chunking of large files (docs/design/files.md). The bytes choose where a chunk ends, so an
 * insertion changes only the chunks around it. Sender and receiver must cut alike to find any match. Pure. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define CHUNK_SIZE_MIN ((size_t)16 * 1024) /* The last chunk of a file may be smaller. */
#define CHUNK_SIZE_MAX ((size_t)128 * 1024)
#define CHUNK_SPAN     ((size_t)1024 * 1024) /* One list describes this many bytes at most. */

/* The wire format. */
struct chunk {
    uint8_t size[4];  /* Big-endian. */
    uint8_t hash[28]; /* The beginning of its SHA-256. */
};

struct chunk_list {
    struct chunk items[CHUNK_SPAN / CHUNK_SIZE_MIN];
    size_t count;
    size_t span; /* The sum of their sizes. */
};

size_t chunk_size(const struct chunk *chunk);

/* Cuts up to CHUNK_SPAN bytes. An unfinished chunk is left to the next call, unless the file ends here. */
void chunks_cut(const void *bytes, size_t size, bool ends_file, struct chunk_list *ret);

/* Whether these bytes are lists of chunks_cut() for a file of which 'rest' bytes are left. */
bool chunks_are_valid(const void *bytes, size_t size, uint64_t rest);
