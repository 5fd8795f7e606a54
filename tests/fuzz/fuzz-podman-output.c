/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as the output of Podman, which repeats what an image says of itself. Only valid ids and digests
 * come out, and a path becomes a single word. */
#include <config.h>

#include <assert.h>

#include "base/alloc.h"
#include "fleetd/agent/containers/image.h"
#include "fleetd/agent/containers/last_words.h"
#include "fleetd/agent/containers/notes.h"
#include "tests/fuzz/fuzz.h"
#include "units/files/manifest.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    _cleanup_(freep) char *output = xstrndup((const char *)data, size),
                          *check = container_describe_check(output);
    _cleanup_(strlist_done) struct strlist tags = {0};
    _cleanup_(image_done) struct image image = {0};
    char id[IMAGE_ID_SIZE];

    assert(check == NULL || strchr(check, '\n') == NULL);
    assert(!image_read_pulled(output, id) || file_hash_is_valid(id));
    if (!image_read(output, &image))
        return 0;
    assert(file_hash_is_valid(image.id));
    for (size_t i = 0; i < image.digests.count; i++)
        assert(quadlet_digest_is_valid(image.digests.items[i]));
    for (size_t i = 0; i < image.volumes.count; i++) {
        _cleanup_(freep) char *note = container_note(NOTE_UNCOVERED, image.volumes.items[i]);

        assert(strpbrk(note, " \t\r\n\\") == NULL);
    }
    image_is_listed(output, image.id, &tags);
    for (size_t i = 0; i < tags.count; i++)
        assert(image_find_tag(output, tags.items[i], id));
    return 0;
}
