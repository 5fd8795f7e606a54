/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/image_index.h"

#include <jansson.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/files/manifest.h"

static json_t *parse(const char *index)
{
    return index != NULL ? json_loads(index, JSON_DISABLE_EOF_CHECK, NULL) : NULL;
}

static const char *id_of(const json_t *record)
{
    return json_string_value(json_object_get(record, "id")) ?: "";
}

/* A name has a tag or a digest. */
static bool list_record(const json_t *record, struct strbuf *listing)
{
    const json_t *names = json_object_get(record, "names");
    const char *id = id_of(record);

    if (!file_hash_is_valid(id) || (names != NULL && !json_is_array(names)))
        return false;
    strbuf_addf(listing, "listed sha256:%s <none>:<none>\n", id);
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));

        if (name == NULL || strchr(name, '\n') != NULL)
            return false;
        if (strchr(name, '@') == NULL)
            strbuf_addf(listing, "listed sha256:%s %s\n", id, name);
        strbuf_addf(listing, "name %s sha256:%s\n", name, id);
    }
    return true;
}

char *image_index_listing(const char *index)
{
    json_auto_t *records = parse(index);
    _cleanup_(strbuf_done) struct strbuf listing = {0};

    if (!json_is_array(records))
        return NULL;
    strbuf_add(&listing, "");
    for (size_t i = 0; i < json_array_size(records); i++)
        if (!list_record(json_array_get(records, i), &listing))
            return NULL;
    return strbuf_take(&listing);
}

char *image_index_record(const char *index, const char *id)
{
    json_auto_t *records = parse(index);

    for (size_t i = 0; i < json_array_size(records); i++)
        if (streq(id_of(json_array_get(records, i)), id))
            return json_dumps(json_array_get(records, i), JSON_COMPACT | JSON_SORT_KEYS);
    return NULL;
}

bool image_index_agrees(const char *index, const char *root, const struct image *image)
{
    _cleanup_(freep) char *listing = image_index_listing(index), *layers = xasprintf("%s/overlay/", root);
    _cleanup_(strlist_done) struct strlist tags = {0};

    return listing != NULL && image->layer != NULL && str_has_prefix(image->layer, layers) &&
           image_is_listed(listing, image->id, &tags) && strlist_has_same(&tags, &image->tags);
}
