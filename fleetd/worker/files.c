/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/files.h"

#include "fleetd/filestore/file_store.h"
#include "fleetd/worker/state.h"

static bool ask(const char *manifest_hash, void *data)
{
    struct worker *worker = data;
    Fleet__FilesRequest request = FLEET__FILES_REQUEST__INIT;
    Fleet__SessionUp message = FLEET__SESSION_UP__INIT;

    request.manifest_hash = (char *)manifest_hash;
    message.message_case = FLEET__SESSION_UP__MESSAGE_FILES_REQUEST;
    message.files_request = &request;
    return worker->uplink != NULL && uplink_send(worker->uplink, &message);
}

static void *fetch(const char *hash, uint64_t size, int fd, void (*progress)(const char *text, void *data),
                   void (*done)(int r, const char *why, void *data), void *done_data, void *data)
{
    const struct worker *worker = data;

    return file_store_fetch(worker->file_store, hash, size, fd, progress, done, done_data);
}

static void cancel(void *handle, void *data)
{
    file_store_cancel(handle);
}

const struct trees_source worker_trees_source = {.ask = ask, .fetch = fetch, .cancel = cancel};
