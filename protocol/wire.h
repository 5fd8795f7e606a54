/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the fields of an encoded protobuf message, without decoding them and without allocating memory. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct wire_field {
    uint32_t id;
    const uint8_t *content; /* Of a string, a sub-message or a packed list. NULL: the field is a number. */
    size_t content_size;
};

/* Reads the field at '*at', and moves '*at' behind it. False: the bytes are damaged, or there are none. */
bool wire_next_field(const uint8_t **at, const uint8_t *end, struct wire_field *ret);
