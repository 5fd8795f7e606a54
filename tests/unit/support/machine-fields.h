/* SPDX-License-Identifier: Apache-2.0 */
/* The fields of all messages that a machine without a vote can send, from the protobuf descriptors. */
#pragma once

#include "base/str.h"
#include "protocol/fleet.pb-c.h"

/* Adds the names of the fields ("UnitReport.name") of the greetings, and of all messages that follow them on
 * a connection with this purpose, that are not in 'ret' yet. False: the purpose is new. */
bool machine_fields_add_purpose(Fleet__Purpose purpose, struct strlist *ret);
