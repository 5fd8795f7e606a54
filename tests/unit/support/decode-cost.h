/* SPDX-License-Identifier: Apache-2.0 */
/* Measures the cost of decoding a message: bytes of memory, counted exactly, and processor time. Programs
 * that use this are linked with -Wl,--wrap=xmalloc, because protocol/decode.c allocates with xmalloc(). */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "protocol/decode.h"

struct decode_type {
    const ProtobufCMessageDescriptor *type;
    size_t size_max;     /* Of a frame or a command. */
    double slowness_max; /* The limit for decode_is_slow(). */
};

/* All messages that are received from the network. tools/lint checks that none is missing. */
extern const struct decode_type decode_types[];
extern const size_t decode_type_count;

struct decode_cost {
    bool decoded;
    uint64_t allocated; /* For the whole decoding, with DECODE_ALLOC_OVERHEAD for each allocation. */
    uint64_t ns;        /* For decoding and freeing. */
    double slowness;    /* As in decode_is_slow(). */
};

struct decode_cost decode_measure(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t size);

/* Whether protobuf-c alone decodes the message and allocates at most decode_budget(). */
bool decode_is_affordable(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t size);

/* Whether each byte takes more than 'times' as long as a byte of a correct message with reports of units,
 * measured in the same run. Of each, the least time in several attempts counts. */
bool decode_is_slow(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t size, double times,
                    struct decode_cost *cost);

/* A SessionUp with as many reports as fit into 'size' bytes, at least one. The caller owns it. */
uint8_t *decode_honest(size_t size, const char *prefix, bool gone, size_t *ret_size);
