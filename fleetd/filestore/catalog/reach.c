/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/catalog/reach.h"

#include "base/alloc.h"
#include "fleetd/filestore/catalog/state.h"
#include "raftstore/registry/files.h"
#include "raftstore/registry/releases/releases.h"

enum stock {
    STOCK_COMPLETE,
    STOCK_LACKING, /* It has lacked a file for some time. */
    STOCK_DROPPED, /* It was complete at the last call of catalog_tell_drops(). */
};

static enum stock stock_of(const struct catalog *catalog, const struct registry_revision *revision)
{
    const struct manifest *manifest = registry_manifest_of(revision->content);
    enum stock stock = STOCK_COMPLETE;

    for (size_t i = 0; manifest != NULL && i < manifest->count; i++) {
        const struct manifest_entry *entry = &manifest->entries[i];
        const struct catalog_file *file;
        struct file_id id;

        if (!entry->is_large || !file_id_make(entry->hash, entry->size, &id))
            continue;
        file = catalog_find(catalog, &id);
        if (file != NULL && file->is_drop_untold)
            stock = STOCK_DROPPED;
        else if (file == NULL || (file->holders & catalog->keepers) == 0)
            return STOCK_LACKING;
    }
    return stock;
}

/* "revisions 7, 8", among those with another unit file than the present one; NULL: there is none. */
static char *list_revisions(const struct catalog *catalog, const struct registry *registry,
                            const struct registry_unit *unit, enum stock stock)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(freep) char *list = NULL;

    for (size_t i = 0; i < unit->revision_count; i++) {
        const struct registry_revision *revision = &unit->revisions[i];
        const struct registry_release *release = registry_release_of(registry, unit, revision);

        if (revision->content == registry_wanted_content(unit) || stock_of(catalog, revision) != stock)
            continue;
        strlist_take(&names, release != NULL ? xasprintf("%u (release %u)", revision->number, release->number)
                                             : xasprintf("%u", revision->number));
    }
    if (names.count == 0)
        return NULL;
    list = strlist_join(&names, ", ");
    return xasprintf("%s %s", names.count == 1 ? "revision" : "revisions", list);
}

char *catalog_describe_reach(const struct catalog *catalog, const struct registry *registry,
                             const struct registry_unit *unit)
{
    _cleanup_(freep) char *list = list_revisions(catalog, registry, unit, STOCK_COMPLETE);

    return list != NULL ? xasprintf("a rollback still reaches %s", list)
                        : xstrdup("a rollback reaches no other revision");
}

void catalog_tell_drops(struct catalog *catalog, const struct registry *registry,
                        void (*tell)(const char *unit, const char *text, void *data), void *data)
{
    _cleanup_(freep) char *cause = TAKE_PTR(catalog->drop_cause);
    const struct registry_unit *unit;

    if (cause == NULL)
        return;
    REGISTRY_FOREACH (unit, registry, INDEX_WITH_FILES, "") {
        _cleanup_(freep) char *dropped = list_revisions(catalog, registry, unit, STOCK_DROPPED);
        _cleanup_(freep) char *reach = NULL, *text = NULL;

        if (dropped == NULL)
            continue;
        reach = catalog_describe_reach(catalog, registry, unit);
        text = xasprintf("the file store has dropped files of %s, to %s; %s", dropped, cause, reach);
        tell(unit->name, text, data);
    }
    for (struct catalog_file *file = catalog->files; file != NULL; file = file->hh.next)
        file->is_drop_untold = false;
}
