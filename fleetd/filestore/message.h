/* SPDX-License-Identifier: Apache-2.0 */
/* Sends the file store's messages. */
#pragma once

#include "net/cluster_port.h"

/* Does nothing if the connection is NULL or not open. After a failure the connection closes. */
void message_send(struct conn *conn, const void *message);
