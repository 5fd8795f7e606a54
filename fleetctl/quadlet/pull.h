/* SPDX-License-Identifier: Apache-2.0 */
/* apply --pull: resolves the tags of images again. */
#pragma once

#include "fleetctl/changes/apply_files.h"
#include "fleetctl/ctl.h"

/* Lets the cluster pull each image that the files name by a tag, and adds the digests to the files. The
 * leader drops a digest that the unit has already. Fails with a text. */
int pull_images(struct apply_files *files, struct ctl *ctl, struct err *err);
