/* SPDX-License-Identifier: Apache-2.0 */
/* The index is the file in which Podman's store has a record for each image, with its id, names and digests.
 * To read it spares a pull two runs of Podman. It is no interface of Podman, so pull.c uses it only while it
 * agrees with what Podman prints. Pure. */
#pragma once

#include "fleetd/agent/containers/image.h"

#define IMAGE_INDEX_PATH "/overlay-images/images.json" /* Below the graph root. */

/* 'index' may be NULL, and other text may follow it. The caller owns the results. */

/* The listing that Podman would print (image.h). NULL: this is no index. */
char *image_index_listing(const char *index);
/* A text that changes with the image's names, digests and top layer. NULL: the index lacks the image. */
char *image_index_record(const char *index, const char *id);

/* Whether Podman has described this image from the store at 'root', which has that index. */
bool image_index_agrees(const char *index, const char *root, const struct image *image);
