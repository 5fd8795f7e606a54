/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/files/stored.h"

#include "base/alloc.h"
#include "protocol/base64.h"

void stored_file_expect(struct ctl *ctl, const char *hash)
{
    _cleanup_(freep) char *path = xasprintf("files/%s", hash);

    ctl_api_expect_lasting(ctl->api, path);
}

int stored_file_read(struct ctl *ctl, const char *hash, struct strbuf *ret, struct err *err)
{
    _cleanup_(freep) char *path = xasprintf("files/%s", hash);
    _cleanup_(json_decrefp) json_t *reply = NULL;
    const int r = ctl_read(ctl, path, &reply, err);

    if (r < 0)
        return r;
    if (!base64_to_bytes(ctl_api_text(reply, "data"), ret))
        return err_set(err, -EBADMSG, "fleetd's response to GET /fleet/v1/%s is not base64", path);
    return 0;
}

int stored_manifest_read(struct ctl *ctl, const char *unit_text, struct manifest *ret, struct err *err)
{
    _cleanup_(strbuf_done) struct strbuf bytes = {0};
    char hash[FILE_HASH_SIZE];
    int r;

    if (!manifest_of_text(unit_text, strlen(unit_text), hash))
        return 0;
    r = stored_file_read(ctl, hash, &bytes, err);
    return r < 0 ? r : manifest_parse(bytes.text, bytes.size, ret, err);
}
