/* SPDX-License-Identifier: Apache-2.0 */
/* What a host reports about the disk of its file store (docs/design/disks.md). */
#pragma once

#include <stdint.h>

/* In bytes. */
struct store_space {
    uint64_t capacity; /* The size of the store, plus the free space. */
    uint64_t headroom; /* History leaves this much of it free. */
    uint64_t claimed;  /* A write waits for this much free space. */
};
