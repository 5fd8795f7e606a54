/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the services that the host runs from those that Podman's generator has written. Pure. */
#pragma once

#include "fleetd/agent/containers/input.h"

/* The generated service with the other sections of the stored file. It does not depend on the services of its
 * networks and volumes, which the preparation has run, and the boot does not start it. The caller owns the
 * text. */
char *container_service(const struct unit_file *generated, const struct unit_file *stored,
                        const struct generator_input *input);

/* The options of a task that runs the generated service of a network or volume. 'directory' replaces %Y, and
 * may be NULL. */
struct unit_file *container_resource_service(const struct unit_file *generated, const struct input_file *file,
                                             const char *directory);

#define CONTAINER_SURGE_SUFFIX "-surge"

/* Gives the container of a surge copy a name and an id file of its own: otherwise it would replace the
 * unit's. */
void container_rename_surge(struct unit_file *written);
