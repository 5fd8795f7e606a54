/* SPDX-License-Identifier: Apache-2.0 */
/* The file store, as the rest of fleetd sees it: large files by hash, outside the Raft log
 * (docs/design/files.md). catalog/ decides, on the leader. The other files move bytes:
 *
 *      client -- uploads -- local_store -- serve ~~~ (other hosts') links -- download -- agent
 *                               |                                               |
 *                             keeper ~~~ (the leader's) coordinator          keeper
 *
 * All work on the disk is in jobs (disk_queue.h), and all connections are the store's own. */
#pragma once

#include <uv.h>

#include "fleetd/filestore/catalog/catalog.h"
#include "fleetd/http/server.h"
#include "fleetd/machine/local_machine.h"
#include "raftstore/store.h"

struct file_fetch;
struct file_store;

/* 'seed_dir' has the large files of this host's units. 'machine' must outlive it. */
struct file_store *file_store_new(uv_loop_t *loop, const char *data_dir, const char *seed_dir,
                                  const struct local_machine *machine);
void file_store_connect(struct file_store *files, struct port *port); /* This host is a member now. */
void file_store_stop(struct file_store *files); /* After the HTTP server has closed, before the store. */
void file_store_free(struct file_store *files); /* When the loop has ended. */

/* Once in each turn of the loop. 'leader' is the address of this host's session, or "". 'store' may be NULL.
 */
void file_store_turn(struct file_store *files, const char *leader, const struct store *store);
void file_store_tick(struct file_store *files); /* Once a second. */

/* This host leads from now on, or no longer. Both are borrowed meanwhile. */
void file_store_lead(struct file_store *files, struct store *store, struct catalog *catalog);
void file_store_yield(struct file_store *files);

/* For port_callbacks.on_accept, with the store's two purposes. The caller has checked the peer. */
int file_store_accept(struct file_store *files, struct conn *conn, const Fleet__Hello *hello,
                      const struct conn_callbacks **ret, void **ret_data, struct err *err);

/* POST /uploads. The caller has checked the client's role. */
void file_store_upload(struct file_store *files, struct http_request *request);
void file_store_client_gone(struct file_store *files, const struct http_request *request);

/* Writes a file of a manifest into a duplicate of 'fd', as download.h says. 'progress' gets a text such as
 * "45M of 100M". The result is valid until 'done' is called. */
struct file_fetch *file_store_fetch(struct file_store *files, const char *hash, uint64_t size, int fd,
                                    void (*progress)(const char *text, void *data),
                                    void (*done)(int r, const char *why, void *data), void *data);
void file_store_cancel(struct file_fetch *fetch);
