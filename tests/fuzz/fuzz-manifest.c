/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as a manifest. One that parses has these bytes as its encoding, and no path that leaves its
 * directory. */
#include <config.h>

#include <assert.h>
#include <string.h>

#include "base/alloc.h"
#include "tests/fuzz/fuzz.h"
#include "units/files/manifest.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    _cleanup_(manifest_done) struct manifest manifest = {0};
    _cleanup_(freep) char *again = NULL;
    struct err err = {0};
    size_t again_size;

    if (manifest_parse(data, size, &manifest, &err) < 0) {
        assert(err.text[0] != '\0' && manifest.count == 0);
        return 0;
    }
    again = manifest_encode(&manifest, &again_size);
    assert(again_size == size && memcmp(again, data, size) == 0);
    for (size_t i = 0; i < manifest.count; i++) {
        _cleanup_(freep) char *path = xasprintf("/%s/", manifest.entries[i].path);

        assert(strstr(path, "/../") == NULL && strstr(path, "//") == NULL);
        assert(manifest_find(&manifest, manifest.entries[i].path) == &manifest.entries[i]);
    }
    return 0;
}
