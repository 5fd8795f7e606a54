/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/snapshots/sealing.h"

#include <stdlib.h>

#include <nettle/sha2.h>

#include "base/alloc.h"
#include "base/cleanup.h"

struct sealing {
    struct sealing_places left; /* Without the part of the tail that is done. */
    size_t next;                /* Of the units. */
    struct sha256_ctx hash;
};

static void hash_header(struct sha256_ctx *hash, const Fleet__SnapshotHeader *header)
{
    Fleet__SnapshotHeader bare = *header;
    _cleanup_(freep) uint8_t *bytes = NULL;

    bare.sha256 = (ProtobufCBinaryData){0};
    bytes = xmalloc(fleet__snapshot_header__get_packed_size(&bare));
    sha256_init(hash);
    sha256_update(hash, fleet__snapshot_header__pack(&bare, bytes), bytes);
}

void sealing_checksum(const Fleet__SnapshotHeader *header, const void *records, size_t size, uint8_t *ret)
{
    struct sha256_ctx hash;

    hash_header(&hash, header);
    sha256_update(&hash, size, records);
    sha256_digest(&hash, SHA256_DIGEST_SIZE, ret);
}

struct sealing *sealing_new(const Fleet__SnapshotHeader *header, const struct sealing_places *places)
{
    struct sealing *sealing = NEW0(struct sealing);

    sealing->left = *places;
    hash_header(&sealing->hash, header);
    return sealing;
}

void sealing_free(struct sealing *sealing)
{
    free(sealing);
}

/* Returns the number of bytes. The last record may exceed 'max_size'. */
static size_t seal_units(struct sealing *sealing, size_t max_size)
{
    size_t size = 0;

    while (sealing->next < sealing->left.units->count && size < max_size) {
        const struct unit_record *record = sealing->left.units->items[sealing->next++];

        sha256_update(&sealing->hash, record->size, record->bytes);
        size += record->size;
    }
    return size;
}

static void seal_tail(struct sealing *sealing, size_t max_size)
{
    const size_t size = sealing->left.tail_size < max_size ? sealing->left.tail_size : max_size;

    sha256_update(&sealing->hash, size, sealing->left.tail);
    sealing->left.tail += size;
    sealing->left.tail_size -= size;
}

bool sealing_continue(struct sealing *sealing, size_t max_size)
{
    const size_t size = seal_units(sealing, max_size);

    if (size < max_size)
        seal_tail(sealing, max_size - size);
    if (sealing->next < sealing->left.units->count || sealing->left.tail_size > 0)
        return false;
    sha256_digest(&sealing->hash, SHA256_DIGEST_SIZE, sealing->left.checksum);
    return true;
}
