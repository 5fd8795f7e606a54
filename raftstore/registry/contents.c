/* SPDX-License-Identifier: Apache-2.0 */
/* The texts of unit files, each kept once. */
#include <config.h>

#include "raftstore/registry/contents.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/name_index.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/state.h"
#include "units/instances.h"
#include "units/name.h"
#include "units/restart.h"

/* From this feature level on, no agent restarts a unit for UNIT_DIFFERS_OUTSIDE. */
#define FEATURE_LEVEL_NO_RESTART 8u

/* Of the template whose instance has been read last, if its instances are alike. */
struct shared_requirements {
    char *template;
    struct requirements *requirements;
};

static void shared_free(struct shared_requirements *shared)
{
    if (shared != NULL)
        requirements_free(shared->requirements);
    free(shared);
}

struct registry_content *registry_content_get(struct registry *registry, const void *text, size_t size)
{
    Fleet__SnapshotContent message = FLEET__SNAPSHOT_CONTENT__INIT;
    struct registry_content *content;
    char hash[UNIT_HASH_SIZE];
    char *copy;

    unit_hash(text, size, hash);
    HASH_FIND_STR(registry->contents, hash, content);
    if (content != NULL) {
        content->references++;
        return content;
    }

    content = NEW0(struct registry_content);
    memcpy(content->hash, hash, sizeof hash);
    content->references = 1;
    message.text = message_bytes(text, size);
    content->record = registry_pack_record(RECORD_KIND(CONTENT), &message.base, &content->record_size);
    copy = xmalloc(size + 1);
    if (size > 0) /* 'text' may be NULL then. */
        memcpy(copy, text, size);
    copy[size] = '\0';
    content->text = copy;
    content->text_size = size;
    content->manifest = registry_manifest_get(registry, copy, size);
    HASH_ADD_STR(registry->contents, hash, content);
    return content;
}

const struct registry_content *registry_content_ref(const struct registry_content *content)
{
    if (content != NULL)
        ((struct registry_content *)content)->references++;
    return content;
}

static void free_if_unused(struct registry_content *content)
{
    if (content->references > 0 || content->pins > 0)
        return;
    shared_free(content->shared);
    free(content->resolutions);
    free(content->record);
    free((char *)content->text);
    free(content);
}

void registry_content_put(struct registry *registry, const struct registry_content *borrowed)
{
    struct registry_content *content = (struct registry_content *)borrowed;

    if (content == NULL)
        return;
    assert(content->references > 0);
    if (--content->references > 0)
        return;
    HASH_DEL(registry->contents, content);
    registry_manifest_put(registry, TAKE_PTR(content->manifest));
    free_if_unused(content);
}

void registry_content_unpin(struct registry_content *content)
{
    assert(content->pins > 0);
    content->pins--;
    free_if_unused(content);
}

ProtobufCBinaryData registry_text_of(const struct registry_content *content)
{
    return message_bytes(content->text, content->text_size);
}

struct unit_file *registry_content_parse(const struct registry_content *content)
{
    struct unit_file *file;

    return unit_file_parse(content->text, content->text_size, &file, NULL) >= 0 ? file : unit_file_new();
}

struct requirements *registry_content_shared(const struct registry_content *content, const char *name)
{
    const struct shared_requirements *shared = content->shared;
    _cleanup_(freep) char *template =
        shared != NULL && name != NULL && unit_name_is_instance(name) ? unit_name_template(name) : NULL;

    return template != NULL && streq(shared->template, template) ? requirements_ref(shared->requirements)
                                                                 : NULL;
}

struct requirements *registry_content_requirements(const struct registry_content *content, const char *name)
{
    struct shared_requirements **shared =
        &((struct registry_content *)content)->shared; /* Only a cache changes. */
    struct requirements *known = registry_content_shared(content, name);
    _cleanup_(freep) char *template = NULL;
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    if (known != NULL)
        return known;
    file = registry_content_parse(content);
    if (name == NULL || !instances_are_alike(file, name))
        return requirements_new(file, name);
    shared_free(*shared);
    template = unit_name_template(name);
    *shared = NEW_NAMED(struct shared_requirements, template, template);
    (*shared)->requirements = requirements_new(file, name);
    return requirements_ref((*shared)->requirements);
}

bool registry_content_runs_alike(const struct registry_content *content, const char *text, size_t size)
{
    _cleanup_(unit_file_freep) struct unit_file *stored = NULL, *other = NULL;

    return unit_file_parse(content->text, content->text_size, &stored, NULL) >= 0 &&
           unit_file_parse(text, size, &other, NULL) >= 0 &&
           unit_difference(stored, other) != UNIT_DIFFERS_INSIDE;
}

bool registry_needs_restart(const struct registry *registry, const struct registry_unit *unit,
                            const char *text, size_t size)
{
    _cleanup_(unit_file_freep) struct unit_file *before = registry_content_parse(unit->content),
                                                *after = NULL;

    if (unit_file_parse(text, size, &after, NULL) < 0 || unit_needs_restart(unit->name, before, after))
        return true;
    return registry->level < FEATURE_LEVEL_NO_RESTART && unit_name_restarts(unit->name) &&
           unit_difference(before, after) != UNIT_DIFFERS_NOT;
}
