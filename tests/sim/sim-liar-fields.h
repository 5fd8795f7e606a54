/* SPDX-License-Identifier: Apache-2.0 */
/* The liar's messages, as far as the protobuf descriptors can make them: arbitrary values for all fields, and
 * the list of the fields that the liar has yet to send. */
#pragma once

#include "net/cluster_port.h"
#include "tests/sim/sim.h"

#define ONE_OF(list) ((list)[sim_random(ARRAY_SIZE(list))])

/* Takes over the memory, until lie_free_all(). */
void *lie_keep(void *memory);
void lie_free_all(void);

/* These often return the plausible value, or bytes of that size. */
uint64_t lie_number(uint64_t plausible);
char *lie_text(const char *plausible);
ProtobufCBinaryData lie_bytes(size_t plausible);

struct sim_host *lie_honest_host(void);

/* A message in which about half of the fields have arbitrary values, and all that are still to be sent. The
 * members of a oneof have none. */
void *lie_new(const ProtobufCMessageDescriptor *descriptor);

/* Also frees all lies. */
void lie_send(struct conn *conn, const void *message);

/* From now on, all fields of tests/unit/support/machine-fields.h are to be sent. */
void lies_expect_all(void);
void lies_note_sent(const void *message);
/* Whether this field, or one in its message, is still to be sent. */
bool lies_lack(const ProtobufCMessageDescriptor *descriptor, const ProtobufCFieldDescriptor *field);
bool lies_lack_any(const ProtobufCMessageDescriptor *descriptor);
/* Forgets the fields that are still to be sent, and returns their names; "": none. The caller owns the text.
 */
char *lies_take_unsent(void);
