/* SPDX-License-Identifier: Apache-2.0 */
/* Messages between fleetd and a job's relay. A connection carries one request and one reply. Both functions
 * block, for a few seconds at most. */
#pragma once

#include <protobuf-c/protobuf-c.h>

int pipe_message_send(int fd, const ProtobufCMessage *message);

/* Returns NULL if no whole message has arrived. Free it with decode_free(). */
void *pipe_message_receive(int fd, const ProtobufCMessageDescriptor *type);
