/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/message.h"

#include "base/alloc.h"
#include "base/cleanup.h"

void message_send(struct conn *conn, const void *message)
{
    _cleanup_(freep) uint8_t *bytes = NULL;

    if (conn == NULL)
        return;
    bytes = xmalloc(protobuf_c_message_get_packed_size(message) + 1);
    (void)conn_send(conn, bytes, protobuf_c_message_pack(message, bytes));
}
