/* SPDX-License-Identifier: Apache-2.0 */
/* Gives a container the image that its .build file or its Compose service describes
 * (docs/design/containers.md). The image is built on this computer, and becomes a part of the unit's files.
 */
#pragma once

#include "fleetctl/changes/local_files.h"
#include "fleetctl/ctl.h"

/* What a command does with recipes. --no-build overrides it. */
enum builds_mode {
    BUILDS_ALL,
    BUILDS_NEW,   /* Stored units keep their images. */
    BUILDS_CHECK, /* The same, and a new unit gets a placeholder. No cluster is needed. */
};

void builds_set_mode(struct ctl *ctl, enum builds_mode mode);

/* The recipes that are in no file: a value of Image= -> struct recipe. The caller may add some. */
struct name_map *builds_recipes(struct ctl *ctl);

/* If Image= of the unit 'name' names a recipe, replaces that value, and sets the unit's 'image', which lives
 * until builds_done(). Equal recipes are built once. Changes nothing in the cluster. Fails with -EINVAL and a
 * text. */
int builds_resolve(struct ctl *ctl, struct local_file *unit, const char *name, struct err *err);

/* The "Config" of the unit's image, as the builder prints it. Borrowed. NULL: this command has not built it.
 */
const json_t *builds_settings(struct ctl *ctl, const struct local_file *unit);

void builds_done(struct ctl *ctl);
