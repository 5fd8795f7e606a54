/* SPDX-License-Identifier: Apache-2.0 */
/* The digests of images (docs/design/containers.md). A unit file that names an image by a tag gets one
 * digest, and keeps it for as long as the registry has that file. That digest binds all machines.
 *
 * A resolution is the digest that one machine has named. While the file has no digest, a resolution binds
 * only its own machine. Afterwards it says where the digest came from. Pure. */
#pragma once

#include "protocol/fleet.pb-c.h"
#include "raftstore/registry/registry.h"

struct registry_resolution {
    char machine_id[MACHINE_ID_SIZE];
    char digest[QUADLET_DIGEST_SIZE];
    uint64_t version; /* Of the registry, when it was recorded. */
};

/* The stored unit file with this hash, or NULL. */
const struct registry_content *registry_content_by_hash(const struct registry *registry, const char *hash);

/* In these three, 'requirements' are those of 'content', which may be NULL. "": there is none. Borrowed. */
/* The digest that binds all copies of this revision. */
const char *registry_digest_of(const struct registry_content *content,
                               const struct requirements *requirements);
/* The digest that the machine is to run. */
const char *registry_digest_on(const struct registry_content *content,
                               const struct requirements *requirements, const char *machine_id);
/* For people: the digest that binds all copies, or else the one that was named last. */
const char *registry_digest_shown(const struct registry_content *content,
                                  const struct requirements *requirements);

/* NULL: the machine has named no digest for this unit file. */
const struct registry_resolution *registry_resolution_of(const struct registry_content *content,
                                                         const char *machine_id);
/* The latest resolution with this digest, or the one before 'after'; NULL: there is none. */
const struct registry_resolution *registry_resolution_with(const struct registry_content *content,
                                                           const char *digest,
                                                           const struct registry_resolution *after);
