/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "protocol/chunks.h"

#include <assert.h>
#include <sys/param.h>

#include <nettle/macros.h>
#include <nettle/sha2.h>

#define ROLLING_FACTOR UINT64_C(0x9e3779b97f4a7c15)
#define BOUNDARY_BITS  14 /* A chunk has 2^14 bytes beyond its minimum, on average. */

size_t chunk_size(const struct chunk *chunk)
{
    return READ_UINT32(chunk->size);
}

/* The shift makes the hash forget a byte after 64 others. Returns 0 if the chunk goes on beyond 'size'. */
static size_t find_boundary(const uint8_t *bytes, size_t size)
{
    const size_t end = MIN(size, CHUNK_SIZE_MAX);
    uint64_t hash = 0;

    for (size_t i = CHUNK_SIZE_MIN - 64; i < end; i++) {
        hash = (hash << 1) + (bytes[i] + 1u) * ROLLING_FACTOR;
        if (hash >> (64 - BOUNDARY_BITS) == 0 && i >= CHUNK_SIZE_MIN)
            return i;
    }
    return end == CHUNK_SIZE_MAX ? end : 0;
}

void chunks_cut(const void *bytes, size_t size, bool ends_file, struct chunk_list *ret)
{
    assert(size <= CHUNK_SPAN);
    for (ret->count = ret->span = 0; ret->span < size; ret->count++) {
        const uint8_t *begin = (const uint8_t *)bytes + ret->span;
        const size_t rest = size - ret->span, boundary = find_boundary(begin, rest),
                     length = boundary ?: rest;
        struct chunk *chunk = &ret->items[ret->count];
        struct sha256_ctx hash;

        if (boundary == 0 && !ends_file)
            return;
        WRITE_UINT32(chunk->size, length);
        sha256_init(&hash);
        sha256_update(&hash, length, begin);
        sha256_digest(&hash, sizeof chunk->hash, chunk->hash);
        ret->span += length;
    }
}

bool chunks_are_valid(const void *bytes, size_t size, uint64_t rest)
{
    const struct chunk *chunks = bytes;
    uint64_t span = 0;

    for (size_t i = 0; i < size / sizeof *chunks; i++) {
        const size_t length = chunk_size(&chunks[i]);

        span += length;
        if (length == 0 || length > CHUNK_SIZE_MAX || span > rest || (length < CHUNK_SIZE_MIN && span < rest))
            return false;
    }
    return size % sizeof *chunks == 0 && span >= MIN(rest, CHUNK_SPAN - CHUNK_SIZE_MAX);
}
