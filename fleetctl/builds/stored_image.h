/* SPDX-License-Identifier: Apache-2.0 */
/* The image that a unit has in the cluster. The functions fail like ctl_api_call(). */
#pragma once

#include "fleetctl/ctl.h"
#include "units/files/manifest.h"

/* All zero: the cluster has no such container. */
struct stored_image {
    struct unit_file *file;
    char *value;           /* Of Image=. */
    struct manifest files; /* Empty: the image was not sent with the unit. */
    struct manifest held;  /* Those that the file store has. A restored cluster may lack some. */
};

void stored_image_done(struct stored_image *image);

/* 'name' is the unit's in the cluster. An instance may have the image of its template. */
int stored_image_read(struct ctl *ctl, const char *name, struct stored_image *ret, struct err *err);

/* Fills 'held'. */
int stored_image_find_held(struct ctl *ctl, struct stored_image *image, struct err *err);
