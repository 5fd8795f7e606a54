/* SPDX-License-Identifier: Apache-2.0 */
/* The links for a unit's Alias=. systemd would point them at the unit's file, which is outside of its search
 * path. It would then load each alias as a unit of its own, and could start a second copy. */
#pragma once

#include "units/file.h"

/* Creates the links in 'links', pointing at the unit's own link there. Call it before the unit is enabled,
 * which keeps them. A link that cannot be created is left to systemd. */
void agent_aliases_link(const char *links, const char *name, const struct unit_file *file);
