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
/* Lines of "GENERATION NAME", or "GENERATION>NAME" if it has left; oldest first. */
#define FILE_NAME "uses"
#define USES_MAX  1024u

struct use {
    uint64_t generation;
    bool has_left;
};

static void set_use(struct name_map *uses, const char *name, struct use use)
{
    name_map_remove(uses, name_map_get(uses, name));
    *NAME_MAP_ENSURE(uses, name, struct use) = use;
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

        if (*end == ' ' || *end == '>')
            set_use(uses, end + 1, (struct use){generation, *end == '>'});
    }
}

static void save(uv_loop_t *loop, const char *directory, const struct name_map *uses)
{
    _cleanup_(freep) char *path = xasprintf("%s/" SUBDIRECTORY, directory),
                          *old = podman_file_read(path, FILE_NAME);
    _cleanup_(strbuf_done) struct strbuf text = {0};
    struct err err = {0};

    NAME_MAP_FOREACH (struct use, use, uses)
        strbuf_addf(&text, "%" PRIu64 "%c%s\n", use->generation, use->has_left ? '>' : ' ',
                    name_map_name(use));
    if (text.text == NULL || streq(old ?: "", text.text))
        return;
    (void)file_make_directory(directory); /* The write would create it closed to the users of units. */
    if (podman_file_write(path, FILE_NAME, text.text, text.size, &err) < 0)
        log_warn("Cannot record which data this host uses: %s", err.text);
    else
        podman_file_sync(loop, path, FILE_NAME);
}

void data_uses_record(uv_loop_t *loop, const char *directory, const Fleet__ShareUnit *units, size_t count)
{
    struct name_map uses = {0};

    for (size_t i = 0; i < count; i++)
        for (size_t j = 0; j < units[i].n_data_names; j++) {
            if (name_map_count(&uses) == 0)
                load(directory, &uses);
            set_use(&uses, units[i].data_names[j], (struct use){.generation = units[i].generation});
        }
    if (name_map_count(&uses) > 0)
        save(loop, directory, &uses);
    name_map_done(&uses, NULL);
}

void data_uses_leave(uv_loop_t *loop, const char *directory, const Fleet__DataUse *left)
{
    struct name_map uses = {0};

    load(directory, &uses);
    set_use(&uses, left->name, (struct use){left->generation, .has_left = true});
    save(loop, directory, &uses);
    name_map_done(&uses, NULL);
}

void data_uses_report(const char *directory, Fleet__SessionOpen *open)
{
    struct name_map uses = {0};

    load(directory, &uses);
    open->data_uses = xcalloc(name_map_count(&uses), sizeof(Fleet__DataUse *));
    NAME_MAP_FOREACH (struct use, recorded, &uses) {
        Fleet__DataUse *use = NEW0(Fleet__DataUse);

        fleet__data_use__init(use);
        use->name = xstrdup(name_map_name(recorded));
        use->generation = recorded->generation;
        use->left = recorded->has_left;
        open->data_uses[open->n_data_uses++] = use;
    }
    name_map_done(&uses, NULL);
}
