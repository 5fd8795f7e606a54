/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes the messages of fleet.proto. All received messages must be decoded here, because protobuf-c has no
 * limits: a sub-message of two bytes takes a hundred bytes of memory, and each repetition of a single
 * sub-message copies all its lists again.
 *
 * So each message gets a budget of memory. This also limits the time, because the rest of protobuf-c's work
 * is linear in the message's size.
 *
 * A message is regular if its single fields come once and in order, as protobuf-c writes them, and its lists
 * have at most decode_elements_max() elements together. Its budget is what the schema says that these fields
 * can cost, so a regular message always decodes. Any other message gets a few bytes for each of its own. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include <protobuf-c/protobuf-c.h>

/* Decodes a message of 'type'. Free it with decode_free(). NULL: the bytes are invalid, or decoding would
 * cost too much. */
void *decode(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t size);

/* The name of the message's first field ("share"), or "unknown". It describes a SessionUp or SessionDown that
 * does not decode. */
const char *decode_kind(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t size);

/* The most list elements of a regular message, at all depths together. An unknown field counts as one. */
size_t decode_elements_max(const ProtobufCMessageDescriptor *type);

/* Copies a message that was decoded or built by this process, without a limit. Fields that this version does
 * not know are lost, also in the original. Free it with decode_free(). Never NULL. */
void *decode_copy(const void *message);

void decode_free(void *message);

/* How many bytes the decoding of this message may allocate. Each allocation counts
 * DECODE_ALLOC_OVERHEAD more. */
#define DECODE_ALLOC_OVERHEAD 16u
uint64_t decode_budget(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t size);
