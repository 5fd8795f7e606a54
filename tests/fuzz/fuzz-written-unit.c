/* SPDX-License-Identifier: Apache-2.0 */
/* Any bytes as a written unit, and as the stored text from which one is made. The written unit gives back the
 * revision's hash and its tokens. */
#include <config.h>

#include <assert.h>
#include <string.h>

#include "base/alloc.h"
#include "fleetd/agent/ports/port_map.h"
#include "fleetd/agent/prepare/helper_unit.h"
#include "fleetd/agent/prepare/written_unit.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    _cleanup_(written_unit_done) struct written_unit unit = {0};
    _cleanup_(strlist_done) struct strlist tokens = {0}, found = {0}, commands = {0};
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(freep) char *written = NULL;
    char hash[UNIT_HASH_SIZE], again[UNIT_HASH_SIZE];
    const char *text = (const char *)data;

    written_unit_hash(text, size, hash);
    written_unit_tokens(text, size, &tokens);
    if (unit_file_parse(text, size, &file, NULL) < 0)
        return 0;
    helper_unit_find_commands(file, 0, &commands);
    if (commands.count > 0)
        free(helper_unit_for_commands("a-b@1.service", file, &commands, NULL, true, false));
    free(helper_unit_for_surge("a-b@1.service", file, "A=1\n", NULL));
    port_map_of_tokens(&tokens, PORTS_STEP);
    written_unit_set_directory(&unit, "/files");
    written_unit_add(&unit, "Service", "Environment", "A=1");
    if (written_unit_render(&unit, text, size, &tokens, &written, NULL) < 0)
        return 0;
    unit_hash(text, size, hash);
    written_unit_hash(written, strlen(written), again);
    written_unit_tokens(written, strlen(written), &found);
    assert(strcmp(hash, again) == 0 && found.count == tokens.count);
    return 0;
}
