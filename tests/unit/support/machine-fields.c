/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "tests/unit/support/machine-fields.h"

#include "base/alloc.h"
#include "base/cleanup.h"

/* The other messages count only from a peer that has proved that it keeps the cluster's data: RaftFrame,
 * SessionDown, JoinReply and StoreOrder (docs/design/security.md). */
static const struct {
    Fleet__Purpose purpose;
    const ProtobufCMessageDescriptor *messages[2];
} purposes[] = {
    {FLEET__PURPOSE__PURPOSE_UNKNOWN, {NULL}},
    {FLEET__PURPOSE__PURPOSE_RAFT, {NULL}},
    {FLEET__PURPOSE__PURPOSE_SESSION, {&fleet__session_up__descriptor}},
    {FLEET__PURPOSE__PURPOSE_JOIN, {&fleet__join_request__descriptor}},
    {FLEET__PURPOSE__PURPOSE_IDENTIFY, {NULL}},
    {FLEET__PURPOSE__PURPOSE_STREAM, {NULL}},
    {FLEET__PURPOSE__PURPOSE_FILE_TRANSFER, {&fleet__piece_request__descriptor, &fleet__piece__descriptor}},
    {FLEET__PURPOSE__PURPOSE_FILE_STORE, {&fleet__store_report__descriptor}},
};

static void add_fields(const ProtobufCMessageDescriptor *message, struct strlist *ret)
{
    for (unsigned i = 0; i < message->n_fields; i++) {
        _cleanup_(freep) char *name = xasprintf("%s.%s", message->short_name, message->fields[i].name);

        if (strlist_has(ret, name))
            return;
        strlist_add(ret, name);
        if (message->fields[i].type == PROTOBUF_C_TYPE_MESSAGE)
            add_fields(message->fields[i].descriptor, ret);
    }
}

bool machine_fields_add_purpose(Fleet__Purpose purpose, struct strlist *ret)
{
    add_fields(&fleet__hello__descriptor, ret);
    add_fields(&fleet__welcome__descriptor, ret);
    for (size_t i = 0; i < ARRAY_SIZE(purposes); i++) {
        if (purposes[i].purpose != purpose)
            continue;
        for (size_t j = 0; j < ARRAY_SIZE(purposes[i].messages) && purposes[i].messages[j] != NULL; j++)
            add_fields(purposes[i].messages[j], ret);
        return true;
    }
    return false;
}
