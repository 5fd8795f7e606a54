/* SPDX-License-Identifier: Apache-2.0 */
/* Quadlet files are written for one host. This warns about containers that rely on that. */
#pragma once

#include "fleetctl/changes/apply_files.h"

/* Warns about containers that share a network or a volume, or require each other, and may be placed on
 * different machines. */
void neighbours_warn(const struct apply_files *files);
