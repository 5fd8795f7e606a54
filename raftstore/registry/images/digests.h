/* SPDX-License-Identifier: Apache-2.0 */
/* The digests of images (docs/design/containers.md). A unit file that names an image by a tag gets one
 * digest, and keeps it for as long as the registry has that file. So every copy of a revision runs the same
 * image. Pure. */
#pragma once

#include "protocol/fleet.pb-c.h"
#include "raftstore/registry/registry.h"

/* The stored unit file with this hash, or NULL. */
const struct registry_content *registry_content_by_hash(const struct registry *registry, const char *hash);

/* The digest that copies of this revision run; "": it has none, or none yet. 'requirements' are those of
 * 'content', which may be NULL. Borrowed. */
const char *registry_digest_of(const struct registry_content *content,
                               const struct requirements *requirements);

/* For the registry's own sources. */
int registry_apply_pin_images(struct registry *registry, const Fleet__PinImages *command);
/* After the change was made: its text gets the change's digest, unless it has one. */
void registry_pin_change(struct registry *registry, const Fleet__UnitChange *change);
int registry_restore_digest(struct registry *registry, const Fleet__ImageDigest *message, struct err *err);
