/* SPDX-License-Identifier: Apache-2.0 */
/* The part of the credential "registry-auth" that a machine gets: the login for one image. The format is that
 * of containers-auth.json(5). */
#pragma once

#include "raftstore/registry/registry.h"

/* A file with only the entries that Podman would use for the image. A name without a registry counts as one
 * of docker.io. NULL: there is no such entry, or the machine may not get the credential. The caller owns it.
 */
char *registry_auth_for(const struct registry *registry, const char *machine_id, const char *image);

/* The same from the credential's value. */
char *registry_auth_select(const void *value, size_t size, const char *image);
