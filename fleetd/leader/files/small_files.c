/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/files/small_files.h"

#include "raftstore/registry/files.h"

static ProtobufCBinaryData bytes_of(const struct registry_file *file)
{
    return (ProtobufCBinaryData){.len = file->size, .data = (uint8_t *)file->bytes};
}

void small_files_send(struct downlink *downlink, const struct registry *registry, const char *machine_id,
                      const Fleet__FilesRequest *request)
{
    const struct registry_file *file = registry_file(registry, request->manifest_hash);
    ProtobufCBinaryData files[MANIFEST_SMALL_COUNT_MAX];
    Fleet__SessionDown message = FLEET__SESSION_DOWN__INIT;
    Fleet__FilesReply reply = FLEET__FILES_REPLY__INIT;

    if (!file_hash_is_valid(request->manifest_hash))
        return;
    reply.manifest_hash = request->manifest_hash;
    reply.files = files;
    if (file != NULL && file->units > 0) {
        reply.manifest = bytes_of(file);
        for (size_t i = 0; i < file->manifest.count; i++)
            if (manifest_entry_is_small(&file->manifest.entries[i]))
                files[reply.n_files++] = bytes_of(registry_file(registry, file->manifest.entries[i].hash));
    }
    message.message_case = FLEET__SESSION_DOWN__MESSAGE_FILES_REPLY;
    message.files_reply = &reply;
    downlink_send(downlink, machine_id, &message);
}
