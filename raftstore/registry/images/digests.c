/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/images/digests.h"

#include <errno.h>

#include "base/alloc.h"
#include "raftstore/registry/state.h"

#define EVENTS_MAX 8u /* For one unit file. Each machine of a global unit may get a resolution. */

const struct registry_content *registry_content_by_hash(const struct registry *registry, const char *hash)
{
    const struct registry_content *content;

    HASH_FIND_STR(registry->contents, hash, content);
    return content;
}

const char *registry_digest_of(const struct registry_content *content,
                               const struct requirements *requirements)
{
    if (content == NULL || !quadlet_has_tag(requirements->quadlet))
        return "";
    /* With resolutions, the file's Digest= line is the word of a machine, and not of a user. */
    return content->digest[0] != '\0' || content->resolution_count > 0 ? content->digest
                                                                       : requirements->quadlet->digest;
}

const char *registry_digest_on(const struct registry_content *content,
                               const struct requirements *requirements, const char *machine_id)
{
    const char *digest = registry_digest_of(content, requirements);
    const struct registry_resolution *own =
        digest[0] == '\0' && content != NULL ? registry_resolution_of(content, machine_id) : NULL;

    return own != NULL ? own->digest : digest;
}

const char *registry_digest_shown(const struct registry_content *content,
                                  const struct requirements *requirements)
{
    const char *digest = registry_digest_of(content, requirements);

    return digest[0] == '\0' && content != NULL && content->resolution_count > 0
               ? content->resolutions[content->resolution_count - 1].digest
               : digest;
}

const struct registry_resolution *registry_resolution_of(const struct registry_content *content,
                                                         const char *machine_id)
{
    for (size_t i = 0; i < content->resolution_count; i++)
        if (streq(content->resolutions[i].machine_id, machine_id))
            return &content->resolutions[i];
    return NULL;
}

const struct registry_resolution *registry_resolution_with(const struct registry_content *content,
                                                           const char *digest,
                                                           const struct registry_resolution *after)
{
    for (size_t i = after != NULL ? (size_t)(after - content->resolutions) : content->resolution_count;
         i-- > 0;)
        if (streq(content->resolutions[i].digest, digest))
            return &content->resolutions[i];
    return NULL;
}

/* ---- changes ---- */

static struct registry_content *find(struct registry *registry, const char *hash)
{
    return (struct registry_content *)registry_content_by_hash(registry, hash);
}

/* The first digest counts. Returns whether this one does. */
static bool pin(struct registry_content *content, const char *digest)
{
    if (content == NULL || content->digest[0] != '\0' || !quadlet_digest_is_valid(digest))
        return false;
    memcpy(content->digest, digest, sizeof content->digest);
    return true;
}

/* The first resolution of each machine counts. Returns whether this one does. */
static bool add_resolution(const struct registry *registry, struct registry_content *content,
                           const Fleet__ImageResolution *message)
{
    struct registry_resolution resolution = {.version = message->version ?: registry->version};

    if (content == NULL || strlen(message->machine_id) != MACHINE_ID_SIZE - 1 ||
        !quadlet_digest_is_valid(message->digest) ||
        registry_resolution_of(content, message->machine_id) != NULL)
        return false;
    memcpy(resolution.machine_id, message->machine_id, sizeof resolution.machine_id);
    memcpy(resolution.digest, message->digest, sizeof resolution.digest);
    GROW(content->resolutions, content->resolution_capacity, content->resolution_count + 1);
    content->resolutions[content->resolution_count++] = resolution;
    return true;
}

static void record_and_note(struct registry *registry, struct registry_content *content, const char *unit,
                            const Fleet__ImageResolution *message)
{
    if (!add_resolution(registry, content, message) || message->version != 0 ||
        content->resolution_count > EVENTS_MAX)
        return;
    if (content->digest[0] == '\0')
        registry_note(registry, EVENT_IMAGE_RESOLVED, unit, message->machine_id,
                      "%s, only for this machine until another one confirms it", message->digest);
    else if (streq(content->digest, message->digest))
        registry_note(registry, EVENT_IMAGE_RESOLVED, unit, message->machine_id, "%s", message->digest);
    else
        registry_note(registry, EVENT_IMAGE_RESOLVED, unit, message->machine_id,
                      "%s, but the revision runs %s: check the registry mirrors of this machine",
                      message->digest, content->digest);
}

int registry_apply_pin_images(struct registry *registry, const Fleet__PinImages *command)
{
    registry->version++;
    for (size_t i = 0; i < command->n_images; i++)
        pin(find(registry, command->images[i]->hash), command->images[i]->digest);
    for (size_t i = 0; i < command->n_resolutions; i++)
        record_and_note(registry, find(registry, command->resolutions[i]->hash),
                        command->resolutions[i]->unit, command->resolutions[i]);
    return 0;
}

void registry_pin_change(struct registry *registry, const Fleet__UnitChange *change)
{
    struct registry_content *content;
    char hash[UNIT_HASH_SIZE];

    if ((change->digest[0] == '\0' && change->n_resolutions == 0) || !change->has_text)
        return;
    unit_hash((const char *)change->text.data, change->text.len, hash);
    content = find(registry, hash);
    if (content == NULL || content->digest[0] != '\0')
        return;
    pin(content, change->digest);
    for (size_t i = 0; i < change->n_resolutions; i++)
        record_and_note(registry, content, change->name, change->resolutions[i]);
}

/* ---- snapshots ---- */

void registry_write_digests(const struct registry *registry, struct snapshot_writer *writer)
{
    for (struct registry_content *content = registry->contents; content != NULL; content = content->hh.next) {
        Fleet__ImageDigest message = FLEET__IMAGE_DIGEST__INIT;

        message.hash = content->hash;
        message.digest = content->digest;
        if (content->digest[0] != '\0')
            snapshot_write(writer, &message.base);
    }
}

int registry_restore_digest(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    if (!pin(find(registry, record->digest->hash), record->digest->digest))
        return err_set(err, -EBADMSG, "the snapshot has an invalid digest of an image");
    return 0;
}

void registry_write_resolutions(const struct registry *registry, struct snapshot_writer *writer)
{
    for (struct registry_content *content = registry->contents; content != NULL; content = content->hh.next)
        for (size_t i = 0; i < content->resolution_count; i++) {
            Fleet__ImageResolution message = FLEET__IMAGE_RESOLUTION__INIT;

            message.hash = content->hash;
            message.machine_id = content->resolutions[i].machine_id;
            message.digest = content->resolutions[i].digest;
            message.version = content->resolutions[i].version;
            snapshot_write(writer, &message.base);
        }
}

int registry_restore_resolution(struct registry *registry, const Fleet__SnapshotRecord *record,
                                struct err *err)
{
    if (!add_resolution(registry, find(registry, record->resolution->hash), record->resolution))
        return err_set(err, -EBADMSG, "the snapshot has an invalid resolution of an image");
    return 0;
}
