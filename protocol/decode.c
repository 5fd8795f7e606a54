/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "protocol/decode.h"

#include <assert.h>
#include <stdbool.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/fleet.pb-c.h"

/* These limits were measured with tests/unit/protocol/test-decode.c. */
#define BUDGET_LEAST (64u * 1024) /* A short message has many small parts for its size. */
/* Short reports of units need 10, more than any other correct message. */
#define PER_BYTE 16u
/* A request to join may come from anybody. The largest correct one needs 1.1. */
#define PER_BYTE_JOINING 2u
/* More than any command can need. All replicas must apply a command or none, even if protobuf-c or the
 * processor differs. */
#define PER_BYTE_STORED 256u

/* protobuf-c first lists the fields of a message. The first ones are on the stack. */
#define FIELDS_FREE 16u
#define FIELD_SIZE  (4 * sizeof(void *))

uint64_t decode_budget(const ProtobufCMessageDescriptor *type, size_t size)
{
    uint64_t per_byte = PER_BYTE;

    if (type == &fleet__join_request__descriptor)
        per_byte = PER_BYTE_JOINING;
    else if (type == &fleet__command__descriptor || type == &fleet__snapshot_record__descriptor)
        per_byte = PER_BYTE_STORED;
    return BUDGET_LEAST + per_byte * size;
}

static bool spend(uint64_t *left, size_t size)
{
    uint64_t cost = (uint64_t)size + DECODE_ALLOC_OVERHEAD;

    if (cost > *left)
        return false;
    *left -= cost;
    return true;
}

static void *budget_alloc(void *data, size_t size)
{
    return spend(data, size) ? xmalloc(size) : NULL;
}

static void budget_free(void *data, void *p)
{
    free(p);
}

/* ---- messages that cannot fit into the budget ---- */

static bool take_varint(const uint8_t **at, const uint8_t *end, uint64_t *ret)
{
    *ret = 0;
    for (unsigned shift = 0; *at < end && shift < 64; shift += 7) {
        uint8_t byte = *(*at)++;

        *ret |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80)
            return true;
    }
    return false;
}

/* Reads the next field: its number and its content. */
static bool take_field(const uint8_t **at, const uint8_t *end, uint32_t *ret_id, const uint8_t **ret_content,
                       uint64_t *ret_size)
{
    uint64_t tag, number;

    if (!take_varint(at, end, &tag))
        return false;
    *ret_id = (uint32_t)(tag >> 3);
    *ret_content = NULL;
    *ret_size = 0;
    switch (tag & 7) {
    case PROTOBUF_C_WIRE_TYPE_VARINT: return take_varint(at, end, &number);
    case PROTOBUF_C_WIRE_TYPE_64BIT: *ret_size = 8; break;
    case PROTOBUF_C_WIRE_TYPE_32BIT: *ret_size = 4; break;
    case PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED:
        if (!take_varint(at, end, ret_size))
            return false;
        *ret_content = *at;
        break;
    default: return false;
    }
    if (*ret_size > (uint64_t)(end - *at))
        return false;
    *at += *ret_size;
    return true;
}

/* Returns false if a message needs more than is left, by the smallest amounts that protobuf-c allocates for
 * structures and lists of fields. So most too expensive messages are refused before any memory is allocated.
 * Also returns true for a damaged message, which protobuf-c refuses. */
static bool may_fit(const ProtobufCMessageDescriptor *type, const uint8_t *at, size_t size, uint64_t *left)
{
    const uint8_t *end = at + size, *content;
    uint64_t content_size;
    uint32_t id;

    if (!spend(left, type->sizeof_message))
        return false;
    for (unsigned count = 0; at < end && take_field(&at, end, &id, &content, &content_size); count++) {
        const ProtobufCFieldDescriptor *field =
            content != NULL ? protobuf_c_message_descriptor_get_field(type, id) : NULL;

        if (count >= FIELDS_FREE) {
            if (*left < FIELD_SIZE)
                return false;
            *left -= FIELD_SIZE;
        }
        if (field != NULL && field->type == PROTOBUF_C_TYPE_MESSAGE &&
            !may_fit(field->descriptor, content, content_size, left))
            return false;
    }
    return true;
}

void *decode(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t size)
{
    uint64_t least = decode_budget(type, size), left = least;
    ProtobufCAllocator allocator = {.alloc = budget_alloc, .free = budget_free, .allocator_data = &left};

    if (!may_fit(type, bytes, size, &least))
        return NULL;
    return protobuf_c_message_unpack(type, &allocator, size, bytes);
}

/* ---- copies ---- */

static void forget_unknown(ProtobufCMessage *message);

/* Does nothing if the field is another one of its oneof. */
static void forget_unknown_below(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    char *at = (char *)message;
    const bool is_list = field->label == PROTOBUF_C_LABEL_REPEATED;
    const size_t count = is_list ? *(size_t *)(at + field->quantifier_offset) : 1;
    ProtobufCMessage **list =
        is_list ? *(ProtobufCMessage ***)(at + field->offset) : (ProtobufCMessage **)(at + field->offset);

    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) &&
        *(uint32_t *)(at + field->quantifier_offset) != field->id)
        return;
    for (size_t i = 0; i < count; i++)
        if (list[i] != NULL)
            forget_unknown(list[i]);
}

static void forget_unknown(ProtobufCMessage *message)
{
    for (unsigned i = 0; i < message->n_unknown_fields; i++)
        free(message->unknown_fields[i].data);
    free(message->unknown_fields);
    message->unknown_fields = NULL;
    message->n_unknown_fields = 0;
    for (unsigned i = 0; i < message->descriptor->n_fields; i++)
        if (message->descriptor->fields[i].type == PROTOBUF_C_TYPE_MESSAGE)
            forget_unknown_below(message, &message->descriptor->fields[i]);
}

void *decode_copy(const void *message)
{
    ProtobufCMessage *from = (ProtobufCMessage *)message;
    uint64_t left = UINT64_MAX;
    ProtobufCAllocator allocator = {.alloc = budget_alloc, .free = budget_free, .allocator_data = &left};
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;
    void *copy;

    /* Nobody looks at them, and protobuf-c cannot read some of them again that it has written. */
    forget_unknown(from);
    size = protobuf_c_message_get_packed_size(from);
    bytes = xmalloc(size + 1);
    protobuf_c_message_pack(from, bytes);
    copy = protobuf_c_message_unpack(from->descriptor, &allocator, size, bytes);
    assert(copy != NULL);
    return copy;
}

void decode_free(void *message)
{
    ProtobufCAllocator allocator = {.alloc = budget_alloc, .free = budget_free};

    protobuf_c_message_free_unpacked(message, &allocator);
}
