/* SPDX-License-Identifier: Apache-2.0 */
/* Any input as a builder's archive, and as a .build file. An accepted archive gives files with valid names
 * and with bytes. */
#include <config.h>

#include <assert.h>
#include <sys/mman.h>

#include "fleetctl/builds/archive.h"
#include "fleetctl/builds/build_file.h"
#include "tests/fuzz/fuzz.h"

static void read_archive(const uint8_t *data, size_t size)
{
    _cleanup_(closep) int fd = memfd_create("archive", MFD_CLOEXEC);
    _cleanup_(image_files_done) struct image_files files = {0};
    char id[FILE_HASH_SIZE];

    if (pwrite(fd, data, size, 0) != (ssize_t)size)
        abort();
    if (archive_read(fd, &(struct manifest){0}, &files, id, NULL) < 0)
        return;
    assert(image_files_descriptor(&files, id) >= 0);
    for (size_t i = 0; i < files.manifest.count; i++) {
        const struct manifest_entry *entry = &files.manifest.entries[i];

        assert(file_hash_is_valid(entry->path) || streq(entry->path, "manifest.json"));
        assert(image_files_descriptor(&files, entry->hash) >= 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(recipe_done) struct recipe recipe = {0};

    read_archive(data, size);
    if (unit_file_parse((const char *)data, size, &file, NULL) == 0 &&
        build_file_read(file, "app/web.build", &recipe, NULL) == 0)
        assert(recipe.context[0] != '\0');
    return 0;
}
