/* SPDX-License-Identifier: Apache-2.0 */
/* Refuses Quadlet files that cannot work in a cluster. Podman's generator checks the rest on each machine.
 * Pure. */
#pragma once

#include "base/err.h"
#include "units/file.h"
#include "units/files/manifest.h"

/* Checks the stored form (names.h) of the unit 'name'. Ordinary units pass. Fails with -EINVAL or -E2BIG. */
int quadlet_check(const char *name, const struct unit_file *file, struct err *err);

/* Refuses a unit whose manifest lacks a .pod, .network or .volume file that it names: -EINVAL. */
int quadlet_check_companions(const struct unit_file *file, const struct manifest *manifest, struct err *err);

/* Refuses lines that Podman's generator would join or split otherwise than fleet: -EINVAL. */
int quadlet_check_lines(const struct unit_file *file, struct err *err);

/* Refuses a text that cannot name an image in a registry: -EINVAL. */
int quadlet_check_reference(const char *image, struct err *err);
