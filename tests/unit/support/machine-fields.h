/* SPDX-License-Identifier: Apache-2.0 */
/* The fields of all messages that a machine without a vote can send, from the protobuf descriptors. */
#pragma once

#include "base/str.h"
#include "protocol/fleet.pb-c.h"

/* "UnitReport.name". The caller owns it. */
char *machine_field_name(const ProtobufCMessageDescriptor *message, const ProtobufCFieldDescriptor *field);

/* Adds the names of the fields of this message, and of all messages in it, that are not in 'ret' yet. */
void machine_fields_add(const ProtobufCMessageDescriptor *message, struct strlist *ret);

/* Adds those of the greetings, and of all that follows them on a connection with this purpose. False: the
 * purpose is new. */
bool machine_fields_add_purpose(Fleet__Purpose purpose, struct strlist *ret);
