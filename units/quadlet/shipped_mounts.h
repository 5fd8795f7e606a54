/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a container from changing the files that are sent with its unit, or their owner. All units of a host
 * share a large file, and root may run it. Pure.
 *
 * The host gives its generator the corrected lines, so this also holds for units that are stored already. */
#pragma once

#include "base/str.h"
#include "units/file.h"

/* 'option' is one of the file's. 'line' is borrowed. */
typedef void shipped_mount_corrector(const struct unit_option *option, const char *line, void *data);

/* Calls 'correct' for each line of a Quadlet file that would let the container change such a file, with the
 * value that does not. 'volumes' has the names of volumes that consist of such files. */
void shipped_mounts_correct(const struct unit_file *file, const struct strlist *volumes,
                            shipped_mount_corrector *correct, void *data);

/* Puts those values into the file itself. */
void shipped_mounts_protect(struct unit_file *file, const struct strlist *volumes);

/* The same, and also keeps the file's other mounts from changing the owner of their source. */
void shipped_mounts_keep_all_owners(struct unit_file *file);

/* Whether the Device= of a .volume file is among the unit's files. Options=ro does not protect these, because
 * the container's runtime makes its own mount of the volume writable. */
bool shipped_mounts_has_device(const struct unit_file *volume);
