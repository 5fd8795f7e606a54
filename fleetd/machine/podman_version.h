/* SPDX-License-Identifier: Apache-2.0 */
/* The version of this host's Quadlet generator, which the machine reports as its metadata "podman". */
#pragma once

#include <stdbool.h>
#include <sys/stat.h>

struct podman_version {
    char text[32];    /* "": the host has no generator. */
    struct stat file; /* The generator when it was asked. */
};

/* Returns whether 'text' has changed. Only calls stat(2), unless the generator is new. Then it waits for the
 * generator, which answers within milliseconds. A generator that does not answer has the version "unknown":
 * without the metadata, the machine would lose its containers. */
bool podman_version_refresh(struct podman_version *version);
