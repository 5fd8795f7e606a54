/* SPDX-License-Identifier: Apache-2.0 */
/* Containers that run outside of their unit's control group. Pure. */
#pragma once

#include <stdbool.h>

struct unit_file;

/* Whether the unit starts such a container, by its ExecStart= or as a Quadlet file. */
bool plain_run_leaves_unit(const struct unit_file *file);
