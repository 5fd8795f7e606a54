/* SPDX-License-Identifier: Apache-2.0 */
/* The part of a snapshot's work that grows with the number of units, in slices: it hashes their records
 * and the records behind them, and writes the checksum into the header. */
#pragma once

#include <stdbool.h>

#include "protocol/fleet.pb-c.h"
#include "raftstore/registry/snapshots/unit_records.h"

struct sealing;

/* What is written and read. It is borrowed until sealing_free(). */
struct sealing_places {
    const struct unit_records_view *units;
    const uint8_t *tail;
    size_t tail_size;
    uint8_t *checksum; /* In the encoded header. */
};

struct sealing *sealing_new(const Fleet__SnapshotHeader *header, const struct sealing_places *places);
void sealing_free(struct sealing *sealing); /* NULL does nothing. */

/* Handles about 'max_size' bytes. Returns true when it has written the checksum. */
bool sealing_continue(struct sealing *sealing, size_t max_size);

/* The same checksum at once: SHA-256 of the header without its own checksum, and of all records behind the
 * contents. 'ret' has FINGERPRINT_SIZE bytes. */
void sealing_checksum(const Fleet__SnapshotHeader *header, const void *records, size_t size, uint8_t *ret);
