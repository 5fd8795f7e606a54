/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "protocol/wire.h"

#include <protobuf-c/protobuf-c.h>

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

bool wire_next_field(const uint8_t **at, const uint8_t *end, struct wire_field *ret)
{
    uint64_t tag, size;

    if (!take_varint(at, end, &tag))
        return false;
    *ret = (struct wire_field){.id = (uint32_t)(tag >> 3)};
    switch (tag & 7) {
    case PROTOBUF_C_WIRE_TYPE_VARINT: return take_varint(at, end, &size);
    case PROTOBUF_C_WIRE_TYPE_64BIT: size = 8; break;
    case PROTOBUF_C_WIRE_TYPE_32BIT: size = 4; break;
    case PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED:
        if (!take_varint(at, end, &size))
            return false;
        ret->content = *at;
        ret->content_size = (size_t)size;
        break;
    default: return false;
    }
    if (size > (uint64_t)(end - *at))
        return false;
    *at += size;
    return true;
}
