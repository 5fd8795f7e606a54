/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/files/small_files.h"

#include "base/times.h"
#include "fleetd/scheduler/own_files.h"

static ProtobufCBinaryData bytes_of(const struct registry_file *file)
{
    return (ProtobufCBinaryData){.len = file->size, .data = (uint8_t *)file->bytes};
}

bool small_files_send(struct leader *leader, const char *machine_id, const char *hash)
{
    const struct registry *registry = store_registry(leader->store);
    const struct registry_file *file = registry_file(registry, hash);
    ProtobufCBinaryData files[MANIFEST_SMALL_COUNT_MAX];
    Fleet__SessionDown message = FLEET__SESSION_DOWN__INIT;
    Fleet__FilesReply reply = FLEET__FILES_REPLY__INIT;

    reply.manifest_hash = (char *)hash;
    reply.files = files;
    if (file != NULL && file->units > 0)
        switch (scheduler_grant_files(leader->scheduler, machine_id, file, now_ms())) {
        case FILES_UNDECIDED: return false;
        case FILES_REFUSED: reply.refused = true; break;
        case FILES_GRANTED:
            reply.manifest = bytes_of(file);
            for (size_t i = 0; i < file->manifest.count; i++)
                if (manifest_entry_is_small(&file->manifest.entries[i]))
                    files[reply.n_files++] =
                        bytes_of(registry_file(registry, file->manifest.entries[i].hash));
            break;
        }
    message.message_case = FLEET__SESSION_DOWN__MESSAGE_FILES_REPLY;
    message.files_reply = &reply;
    downlink_send(leader->downlink, machine_id, &message);
    return true;
}
