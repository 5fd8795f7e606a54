/* SPDX-License-Identifier: Apache-2.0 */
/* Which version of Podman a Quadlet file needs (docs/design/containers.md). Pure. */
#pragma once

#include <stdbool.h>

#include "units/file.h"

struct quadlet;

struct podman_need {
    const char *version; /* "5.3"; "": any will do. Static. */
    const char *cause;   /* "AddHost=", "a pod", ... Static. */
};

/* The highest need of the file's options, and of those that fleet adds. 'quadlet' was read from 'file'. */
struct podman_need quadlet_podman_need(const struct quadlet *quadlet, const struct unit_file *file);

/* A 'version' that does not begin with MAJOR.MINOR, such as "unknown", is older than nothing: a machine must
 * not lose its containers for it. */
bool podman_is_older(const char *version, const char *than);
