/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as a unit file with paths below %Y/. No path that is looked up leaves the directory, and the API
 * accepts the files that fleetctl would find. */
#include <config.h>

#include <assert.h>
#include <string.h>

#include "base/alloc.h"
#include "tests/fuzz/fuzz.h"
#include "units/files/named_paths.h"
#include "units/option_warnings.h"

static bool exists(const char *path, bool is_pattern, void *data)
{
    assert(manifest_check_path(path, NULL) == 0);
    return !is_pattern && strlen(path) % 3 != 0;
}

static void check_agreement(const struct unit_file *file)
{
    _cleanup_(strlist_done) struct strlist found = {0};
    _cleanup_(manifest_done) struct manifest manifest = {0};
    struct err err = {0};

    if (named_paths_find(file, exists, NULL, &found, &err) < 0) {
        assert(err.text[0] != '\0');
        return;
    }
    for (size_t i = 0; i < found.count; i++)
        manifest_add(&manifest, &(struct manifest_entry){.path = found.items[i], .kind = MANIFEST_DIRECTORY});
    if (found.count == 0 || manifest_finish(&manifest, NULL) == 0)
        assert(named_paths_check(file, &manifest, NULL) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    char hash[FILE_HASH_SIZE];
    const char *suggestion;

    assert(!manifest_of_text((const char *)data, size, hash) || file_hash_is_valid(hash));
    if (unit_file_parse((const char *)data, size, &file, NULL) < 0)
        return 0;
    check_agreement(file);
    for (size_t i = 0; i < file->count; i++)
        free(path_warning(file, NULL, &file->options[i], &suggestion));
    return 0;
}
