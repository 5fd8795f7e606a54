/* SPDX-License-Identifier: Apache-2.0 */
/* What the units of add-ons need on a host. */
#pragma once

#include "base/str.h"
#include "units/file.h"

/* All zero is an empty one. */
struct addon_needs {
    struct strlist programs; /* The values of RequiresProgram=. */
    struct strlist ports;    /* The values of OpenPort= in the manifests, each only once. */
};

/* Ignores a unit that belongs to no add-on. */
void addon_needs_add(struct addon_needs *needs, const char *name, const struct unit_file *file);
void addon_needs_done(struct addon_needs *needs);
