/* SPDX-License-Identifier: Apache-2.0 */
/* Gives a container the image that its .build file or its Compose service describes
 * (docs/design/containers.md). The image is built on this computer, and becomes a part of the unit's files.
 *
 * Reading a unit only orders its image. builds_fill() then runs the builder, and the next reading of the same
 * file gets the result. */
#pragma once

#include "fleetctl/changes/local_files.h"
#include "fleetctl/ctl.h"

/* What a command does with recipes. --no-build overrides it. */
enum builds_mode {
    BUILDS_ALL,
    BUILDS_NEW,   /* Stored units keep their images. */
    BUILDS_CHECK, /* The same, and a new unit keeps its placeholder. No cluster is needed. */
};

/* The recipes that are in no file: a value of Image= -> struct recipe. The caller may add some. */
struct name_map *builds_recipes(struct ctl *ctl);

/* If Image= of the unit 'name' names a recipe, replaces that value, and sets the unit's 'image', which lives
 * until builds_done(). Until its order is filled, that is a placeholder, and the order is appended to
 * 'ret_orders'. Starts no program, and sends no request. Fails with -EINVAL and a text. */
int builds_order(struct ctl *ctl, struct local_file *unit, const char *name, struct strlist *ret_orders,
                 struct err *err);

/* Gets the images that the unit has ordered. Equal recipes are built once. 'as' is the name by which --as
 * will rename the unit, or NULL. Changes nothing in the cluster. Fails with -EINVAL and a text. */
int builds_fill(struct ctl *ctl, const struct local_file *unit, enum builds_mode mode, const char *as,
                struct err *err);

/* The "Config" of the unit's image, as the builder prints it. Borrowed. NULL: this command has not built it.
 */
const json_t *builds_settings(struct ctl *ctl, const struct local_file *unit);

void builds_done(struct ctl *ctl);
