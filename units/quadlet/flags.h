/* SPDX-License-Identifier: Apache-2.0 */
/* Finds Podman's flags in unit files. Pure. */
#pragma once

#include "units/file.h"
#include "units/quadlet/flag_words.h"

/* Appends the flags of a service that the generator has made. %n, %N, %p and %i are replaced for 'unit'. */
void quadlet_generated_flags(const struct unit_file *service, const char *unit, struct strlist *ret);

/* Appends the flags in PodmanArgs= of a stored Quadlet file. The generator copies them behind its own flags,
 * so they are known before the unit has a machine. */
void quadlet_own_flags(const struct unit_file *file, struct strlist *ret);

/* Appends the name servers of a stored Quadlet file: those of DNS= in 'section', and those of --dns. */
void quadlet_own_name_servers(const struct unit_file *file, const char *section, struct strlist *ret);
