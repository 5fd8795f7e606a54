/* SPDX-License-Identifier: Apache-2.0 */
/* A container may use Podman's name of a volume that a .volume file describes. Without that file, Podman
 * would create an empty local volume in place of, for example, a network share. */
#pragma once

#include "units/file.h"

/* Makes the unit name the file of each such volume, also in PodmanArgs=, if it says where the data comes
 * from. 'path' is that of a unit in the same directory. */
void volume_files_link(struct unit_file *file, const char *path);
