/* SPDX-License-Identifier: Apache-2.0 */
/* The history of a cluster's data. A cluster begins with none. Each time its data are rebuilt from one host's
 * copy (docs/design/consensus.md §10), a new history begins. Data of two histories must never mix. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

#define HISTORY_ID_SIZE 16

struct cluster_history {
    uint64_t recoveries; /* How often the data were rebuilt. */
    /* A random number of the latest rebuild, because it may have been done on two hosts. All zero: there was
     * none. */
    uint8_t id[HISTORY_ID_SIZE];
};

bool history_equal(const struct cluster_history *a, const struct cluster_history *b);

/* Reads a history from the fields of a message. Returns false if they are invalid. */
bool history_read(uint64_t recoveries, const ProtobufCBinaryData *id, struct cluster_history *ret);

/* The id as a field of a message; borrowed from 'history'. */
ProtobufCBinaryData history_id(const struct cluster_history *history);
