/* SPDX-License-Identifier: Apache-2.0 */
/* Finds Podman's Quadlet generator, which distributions install in different directories. */
#pragma once

#define PODMAN_GENERATOR_DEFAULT "/usr/libexec/podman/quadlet"

/* The first podman-system-generator in the directories of systemd.generator(7), or else the default, which
 * need not exist. A mask is skipped: it is meant for the host's own Quadlet files. Static. */
const char *podman_generator_find(void);
