/* SPDX-License-Identifier: Apache-2.0 */
/* Any body of PUT /credentials/NAME. An accepted one is within the limits, and an error does not quote it. */
#include <config.h>

#include <assert.h>
#include <string.h>

#include "base/alloc.h"
#include "fleetd/api/credentials/change.h"
#include "raftstore/registry/credentials.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct credential_change *change = NEW0(struct credential_change);
    Fleet__ApiRequest message = FLEET__API_REQUEST__INIT;
    struct err err = {0};

    message.body = (ProtobufCBinaryData){.len = size, .data = (uint8_t *)data};
    if (credential_change_read(change, &message, &err) < 0)
        assert(err.text[0] != '\0' && strstr(err.text, "marker") == NULL); /* The corpus has this word. */
    else
        assert(change->size <= CREDENTIAL_SIZE_MAX && change->only_on.count <= CREDENTIAL_SCOPE_MAX);
    credential_change_free(change);
    return 0;
}
