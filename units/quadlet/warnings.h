/* SPDX-License-Identifier: Apache-2.0 */
/* Warnings about Quadlet files that work on one host, but otherwise in a cluster. Pure. */
#pragma once

#include "units/file.h"
#include "units/warning_list.h"

/* Whether the option is in a section that Podman's generator reads, and systemd does not. */
bool quadlet_owns_option(const struct unit_file *file, const struct unit_option *option);

/* Appends the warnings of a stored Quadlet file; for other files, none. */
void quadlet_warnings_find(const struct unit_file *file, struct unit_warnings *ret);
