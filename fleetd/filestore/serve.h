/* SPDX-License-Identifier: Apache-2.0 */
/* Sends pieces of this host's copies to other hosts (PURPOSE_FILE_TRANSFER). Machines take turns, and only
 * a few pieces are in memory at a time, however many hosts read. */
#pragma once

#include "fleetd/filestore/local_store.h"
#include "net/cluster_port.h"

#define TRANSFER_WINDOW 4u /* A reader asks for this many pieces in advance. */

struct file_server;

struct file_server *file_server_new(struct disk_queue *queue, struct local_store *store);
void file_server_free(struct file_server *server); /* When the loop has ended. */

/* For port_callbacks.on_accept. -EAGAIN with a text: there are too many readers, in all or of this machine.
 */
int file_server_accept(struct file_server *server, struct conn *conn, const struct conn_callbacks **ret,
                       void **ret_data, struct err *err);
void file_server_tick(struct file_server *server); /* Once a second. */
