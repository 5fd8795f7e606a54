/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/images/digests.h"

#include <errno.h>

#include "raftstore/registry/state.h"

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
    return requirements->quadlet->digest[0] != '\0' ? requirements->quadlet->digest : content->digest;
}

/* The first digest counts. Returns whether this one does. */
static bool pin(struct registry *registry, const char *hash, const char *digest)
{
    struct registry_content *content = (struct registry_content *)registry_content_by_hash(registry, hash);

    if (content == NULL || content->digest[0] != '\0' || !quadlet_digest_is_valid(digest))
        return false;
    memcpy(content->digest, digest, sizeof content->digest);
    return true;
}

int registry_apply_pin_images(struct registry *registry, const Fleet__PinImages *command)
{
    registry->version++;
    for (size_t i = 0; i < command->n_images; i++)
        pin(registry, command->images[i]->hash, command->images[i]->digest);
    return 0;
}

void registry_pin_change(struct registry *registry, const Fleet__UnitChange *change)
{
    char hash[UNIT_HASH_SIZE];

    if (change->digest[0] == '\0' || !change->has_text)
        return;
    unit_hash((const char *)change->text.data, change->text.len, hash);
    pin(registry, hash, change->digest);
}

int registry_restore_digest(struct registry *registry, const Fleet__ImageDigest *message, struct err *err)
{
    if (!pin(registry, message->hash, message->digest))
        return err_set(err, -EBADMSG, "the snapshot has an invalid digest of an image");
    return 0;
}
