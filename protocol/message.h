/* SPDX-License-Identifier: Apache-2.0 */
/* Fills the messages of fleet.proto from structs, and structs from messages. */
#pragma once

#include <protobuf-c/protobuf-c.h>

#include "base/alloc.h"

/* Assigns the fields that have the same name in two structs, so that one list serves both directions. Texts
 * are borrowed.
 *
 *     #define TIMER_FIELDS(F) F(planned_wall_ms), F(triggered_wall_ms)
 *     COPY_FIELDS(TIMER_FIELDS, &message, timer);
 */
#define COPY_FIELDS(fields, to, from)    \
    do {                                 \
        __typeof__(to) to_ = (to);       \
        __typeof__(from) from_ = (from); \
                                         \
        fields(COPY_FIELD_);             \
    } while (0)
#define COPY_FIELD_(name) (to_->name = from_->name)

/* The value of a field of the type "bytes". It borrows them. */
static inline ProtobufCBinaryData message_bytes(const void *bytes, size_t size)
{
    return (ProtobufCBinaryData){.len = size, .data = (uint8_t *)bytes};
}

/* The value of a repeated field: an array of pointers to 'count' empty messages. One free() releases all. */
static inline void *message_list_new(const ProtobufCMessageDescriptor *type, size_t count)
{
    const size_t array_size = (count + count % 2) * sizeof(void *); /* Aligns the messages on 32-bit hosts. */
    ProtobufCMessage **list = count > 0 ? xmalloc(array_size + count * type->sizeof_message) : NULL;

    for (size_t i = 0; i < count; i++) {
        list[i] = (ProtobufCMessage *)((char *)list + array_size + i * type->sizeof_message);
        protobuf_c_message_init(type, list[i]);
    }
    return list;
}
