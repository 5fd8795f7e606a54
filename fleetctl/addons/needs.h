/* SPDX-License-Identifier: Apache-2.0 */
/* What the units of add-ons need on a host. */
#pragma once

#include "base/str.h"

struct requirements;

/* All zero is an empty one. */
struct addon_needs {
    struct strlist programs;    /* The values of RequiresProgram=. */
    struct strlist ports;       /* The values of OpenPort= in the manifests, each only once. */
    struct strlist entry_ports; /* Those of Publish=tcp://, in the same form. */
};

/* Ignores a unit that belongs to no add-on. */
void addon_needs_add(struct addon_needs *needs, const struct requirements *unit);
/* Adds the ports of the unit's Publish=tcp://, which the add-on "publish" serves. */
void addon_needs_add_entry_ports(struct addon_needs *needs, const struct requirements *unit);
void addon_needs_done(struct addon_needs *needs);
