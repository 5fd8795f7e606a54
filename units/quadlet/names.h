/* SPDX-License-Identifier: Apache-2.0 */
/* The names of Podman's Quadlet files, and of the services that they become (podman-systemd.unit(5)). Pure.
 *
 * The cluster stores a .container or .pod file under the name of its service. A last section says which file
 * it was, so a service that merely has a [Container] section stays a service:
 *
 *     [X-Fleet-Quadlet]
 *     File=web@.container */
#pragma once

#include <stdbool.h>

#include "units/file.h"

#define QUADLET_SECTION     "X-Fleet-Quadlet"
#define QUADLET_FILE_OPTION "File"

enum quadlet_kind {
    QUADLET_NONE,
    QUADLET_CONTAINER,
    QUADLET_POD,
    QUADLET_NETWORK, /* This and the next one are not scheduled: they travel with the units that name them. */
    QUADLET_VOLUME,
    QUADLET_KUBE, /* fleet refuses this and the following ones. */
    QUADLET_BUILD,
    QUADLET_IMAGE,
    QUADLET_ARTIFACT,
};

/* By the suffix of a file name or path. */
enum quadlet_kind quadlet_kind_of(const char *name);

static inline bool quadlet_is_scheduled(enum quadlet_kind kind)
{
    return kind == QUADLET_CONTAINER || kind == QUADLET_POD;
}

/* Both are static: ".container" and "Container". Not for QUADLET_NONE. */
const char *quadlet_suffix(enum quadlet_kind kind);
const char *quadlet_section(enum quadlet_kind kind);

/* Why fleet does not accept such a file, and what to do instead; NULL: it does. Static. */
const char *quadlet_refusal(enum quadlet_kind kind);

/* The service of a Quadlet file: web@1.service for web@1.container, shop-pod@.service for shop@.pod.
 * ServiceName= in 'file', which may be NULL, overrides it. The caller owns the name. */
char *quadlet_service_name(const char *file_name, const struct unit_file *file);

/* The Quadlet file that a stored unit file was made of; NULL: it is an ordinary one. An instance has the name
 * of its template's file here. Borrowed. */
const char *quadlet_stored_name(const struct unit_file *file);
