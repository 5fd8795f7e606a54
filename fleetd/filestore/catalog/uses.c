/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/catalog/uses.h"

#include "base/alloc.h"
#include "base/hash_free.h"
#include "raftstore/registry/files.h"

/* Thousands of replicas share one manifest, which may have thousands of files. */
struct used_manifest {
    const struct manifest *manifest;
    const char *unit;
    enum revision_rank rank;
    uint64_t wall_ms;
    UT_hash_handle hh;
};

static void note(struct used_manifest **all, const struct registry_unit *unit,
                 const struct registry_content *content, enum revision_rank rank, uint64_t wall_ms)
{
    const struct manifest *manifest = content != NULL ? registry_manifest_of(content) : NULL;
    struct used_manifest *used;

    if (manifest == NULL)
        return;
    HASH_FIND_PTR(*all, &manifest, used);
    if (used == NULL) {
        used = NEW0(struct used_manifest);
        used->manifest = manifest;
        HASH_ADD_PTR(*all, manifest, used);
    }
    if (rank > used->rank) {
        used->unit = unit->name;
        used->rank = rank;
    }
    if (wall_ms > used->wall_ms)
        used->wall_ms = wall_ms;
}

static void note_unit(struct used_manifest **all, const struct registry *registry,
                      const struct registry_unit *unit)
{
    note(all, unit, unit->content, RANK_NEEDED, 0);
    for (const struct registry_copy *copy = registry_first_copy(unit); copy != NULL;
         copy = registry_next_copy(copy))
        note(all, unit, copy->content, RANK_NEEDED, 0);
    for (size_t i = 0; i < unit->revision_count; i++) {
        const struct registry_revision *revision = &unit->revisions[i];

        note(all, unit, revision->content, revision_rank(registry, unit, revision), revision->wall_ms);
    }
}

void file_uses_visit(const struct registry *registry, void (*visit)(const struct file_use *use, void *data),
                     void *data)
{
    const struct registry_unit *unit;
    struct used_manifest *all = NULL;

    REGISTRY_FOREACH (unit, registry, INDEX_WITH_FILES, "")
        note_unit(&all, registry, unit);
    for (const struct used_manifest *used = all; used != NULL; used = used->hh.next) {
        struct file_use use = {.unit = used->unit, .rank = used->rank, .wall_ms = used->wall_ms};

        for (size_t i = 0; i < used->manifest->count; i++) {
            const struct manifest_entry *entry = &used->manifest->entries[i];

            use.path = entry->path;
            if (entry->is_large && file_id_make(entry->hash, entry->size, &use.id))
                visit(&use, data);
        }
    }
    HASH_FREE_ALL(all, free);
}
