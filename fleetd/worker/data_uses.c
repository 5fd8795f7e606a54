/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/data_uses.h"

#include <inttypes.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/log.h"
#include "base/name_map.h"
#include "base/str.h"
#include "fleetd/agent/containers/disk.h"

#define SUBDIRECTORY ".data"
#define FILE_NAME    "uses" /* Lines of "GENERATION NAME", the oldest first. */
#define USES_MAX     1024u

static void set_use(struct name_map *uses, const char *name, uint64_t generation)
{
    name_map_remove(uses, name_map_get(uses, name));
    *NAME_MAP_ENSURE(uses, name, uint64_t) = generation;
    if (name_map_count(uses) > USES_MAX)
        name_map_remove(uses, name_map_first(uses));
}

static void load(const char *directory, struct name_map *uses)
{
    _cleanup_(freep) char *path = xasprintf("%s/" SUBDIRECTORY, directory),
                          *text = podman_file_read(path, FILE_NAME);
    _cleanup_(strlist_done) struct strlist lines = {0};

    strlist_add_split(&lines, text ?: "", '\n');
    for (size_t i = 0; i < lines.count; i++) {
        char *end;
        const uint64_t generation = strtoull(lines.items[i], &end, 10);

        if (*end == ' ')
            set_use(uses, end + 1, generation);
    }
}

void data_uses_record(const char *directory, const Fleet__ShareUnit *units, size_t count)
{
    _cleanup_(freep) char *path = xasprintf("%s/" SUBDIRECTORY, directory);
    _cleanup_(strbuf_done) struct strbuf text = {0};
    struct name_map uses = {0};
    struct err err = {0};

    for (size_t i = 0; i < count; i++)
        for (size_t j = 0; j < units[i].n_data_names; j++) {
            if (name_map_count(&uses) == 0)
                load(directory, &uses);
            set_use(&uses, units[i].data_names[j], units[i].generation);
        }
    NAME_MAP_FOREACH (uint64_t, generation, &uses)
        strbuf_addf(&text, "%" PRIu64 " %s\n", *generation, name_map_name(generation));
    name_map_done(&uses, NULL);
    if (text.size == 0)
        return;
    (void)file_make_directory(directory); /* The write would create it closed to the users of units. */
    if (podman_file_write(path, FILE_NAME, text.text, text.size, &err) < 0)
        log_warn("Cannot record which data this host uses: %s", err.text);
}

void data_uses_report(const char *directory, Fleet__SessionOpen *open)
{
    struct name_map uses = {0};

    load(directory, &uses);
    open->data_uses = xcalloc(name_map_count(&uses), sizeof(Fleet__DataUse *));
    NAME_MAP_FOREACH (uint64_t, generation, &uses) {
        Fleet__DataUse *use = NEW0(Fleet__DataUse);

        fleet__data_use__init(use);
        use->name = xstrdup(name_map_name(generation));
        use->generation = *generation;
        open->data_uses[open->n_data_uses++] = use;
    }
    name_map_done(&uses, NULL);
}
