/* SPDX-License-Identifier: Apache-2.0 */
/* The file store is not simulated: no simulated unit has large files. */
#include <config.h>

#include <stdlib.h>

#include "fleetd/filestore/file_store.h"

struct file_store *file_store_new(uv_loop_t *loop, const char *data_dir, const struct local_machine *machine)
{
    return NULL;
}

void file_store_connect(struct file_store *files, struct port *port)
{
}

void file_store_stop(struct file_store *files)
{
}

void file_store_free(struct file_store *files)
{
}

void file_store_turn(struct file_store *files, const char *leader, const struct store *store)
{
}

void file_store_tick(struct file_store *files)
{
}

void file_store_lead(struct file_store *files, struct store *store, struct catalog *catalog)
{
}

void file_store_yield(struct file_store *files)
{
}

int file_store_accept(struct file_store *files, struct conn *conn, const Fleet__Hello *hello,
                      const struct conn_callbacks **ret, void **ret_data, struct err *err)
{
    abort();
}

void file_store_upload(struct file_store *files, struct http_request *request)
{
    abort();
}

void file_store_client_gone(struct file_store *files, const struct http_request *request)
{
}

struct file_fetch *file_store_fetch(struct file_store *files, const char *hash, uint64_t size, int fd,
                                    void (*progress)(const char *text, void *data),
                                    void (*done)(int r, const char *why, void *data), void *data)
{
    abort();
}

void file_store_cancel(struct file_fetch *fetch)
{
    abort();
}
