/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/trees/template_trees.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/prepare/written_unit.h"
#include "units/files/manifest.h"

#define KEPT_PREFIX      "# files="
#define KEPT_PREFIX_SIZE (sizeof KEPT_PREFIX - 1)
#define KEPT_LINE_SIZE   (KEPT_PREFIX_SIZE + FILE_HASH_SIZE)

/* The present revision, and the previous one, which systemd starts until it has reloaded. */
#define RECENT_TREES 2u

static void drop(struct template_trees *kept, size_t index)
{
    const size_t later = --kept->hashes.count - index;

    tree_request_release(kept->requests[index]);
    free(kept->hashes.items[index]);
    memmove(&kept->requests[index], &kept->requests[index + 1], later * sizeof(struct tree_request *));
    memmove(&kept->hashes.items[index], &kept->hashes.items[index + 1], later * sizeof(char *));
}

/* Makes the tree the newest one. */
static void keep(struct template_trees *kept, struct trees *trees, const char *hash)
{
    kept->requests = xrealloc(kept->requests, (kept->hashes.count + 1) * sizeof(struct tree_request *));
    kept->requests[kept->hashes.count] = trees_request(trees, hash, kept->wake, kept->data);
    strlist_add(&kept->hashes, hash);
    for (size_t i = 0; i + 1 < kept->hashes.count; i++)
        if (streq(kept->hashes.items[i], hash))
            drop(kept, i);
}

static char *with_header(const struct template_trees *kept, const char *text, size_t size, size_t *ret_size)
{
    struct strbuf written = {0};

    for (size_t i = 0; i < kept->hashes.count; i++)
        strbuf_addf(&written, KEPT_PREFIX "%s\n", kept->hashes.items[i]);
    strbuf_add_bytes(&written, text, size);
    *ret_size = written.size;
    return strbuf_take(&written);
}

char *template_trees_render(struct template_trees *kept, struct trees *trees, const char *text, size_t size,
                            size_t *ret_size)
{
    _cleanup_(freep) char *directory = NULL, *stored = NULL, *expanded = NULL;
    char hash[FILE_HASH_SIZE];

    if (trees != NULL && manifest_of_text(text, size, hash)) {
        keep(kept, trees, hash);
        directory = trees_path(trees, hash);
        stored = xstrndup(text, size);
        expanded = written_unit_expand(stored, "Y", (const char *const[]){directory});
    }
    return expanded != NULL ? with_header(kept, expanded, strlen(expanded), ret_size)
                            : with_header(kept, text, size, ret_size);
}

bool template_trees_has_old(const struct template_trees *kept)
{
    return kept->hashes.count > RECENT_TREES;
}

char *template_trees_drop_old(struct template_trees *kept, const char *written, size_t size, size_t *ret_size)
{
    const size_t header_size = template_trees_header_size(written, size);

    while (template_trees_has_old(kept))
        drop(kept, 0);
    return with_header(kept, written + header_size, size - header_size, ret_size);
}

size_t template_trees_header_size(const char *text, size_t size)
{
    size_t at = 0;

    while (size - at >= KEPT_LINE_SIZE && memcmp(text + at, KEPT_PREFIX, KEPT_PREFIX_SIZE) == 0)
        at += KEPT_LINE_SIZE;
    return at;
}

void template_trees_adopt(struct template_trees *kept, struct trees *trees, const char *text, size_t size)
{
    const size_t end = template_trees_header_size(text, size);

    for (size_t at = 0; at < end; at += KEPT_LINE_SIZE) {
        _cleanup_(freep) char *hash = xstrndup(text + at + KEPT_PREFIX_SIZE, FILE_HASH_SIZE - 1);

        if (trees != NULL && file_hash_is_valid(hash))
            keep(kept, trees, hash);
    }
}

bool template_trees_has(const struct template_trees *kept, const char *hash)
{
    const char *text;

    for (size_t i = 0; i < kept->hashes.count; i++)
        if (streq(kept->hashes.items[i], hash))
            return tree_request_status(kept->requests[i], &text) == TREE_READY;
    return false;
}

void template_trees_done(struct template_trees *kept)
{
    for (size_t i = 0; i < kept->hashes.count; i++)
        tree_request_release(kept->requests[i]);
    free(kept->requests);
    strlist_done(&kept->hashes);
}
