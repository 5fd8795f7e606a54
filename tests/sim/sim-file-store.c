/* SPDX-License-Identifier: Apache-2.0 */
/* The file store is not simulated: no simulated unit has large files. */
#include <config.h>

#include <errno.h>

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

struct download *file_store_fetch(struct file_store *files, const struct file_id *id, int fd,
                                  const struct download_callbacks *callbacks, void *data)
{
    abort();
}

void file_store_cancel(struct download *download)
{
    abort();
}
