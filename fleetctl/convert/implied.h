/* SPDX-License-Identifier: Apache-2.0 */
/* The volumes that a Compose file does not name. Compose keeps those of an image across restarts, but Quadlet
 * would delete them. The image's name says whether a service gets any, and the image itself says where. */
#pragma once

#include "fleetctl/convert/draft.h"

/* Comes after the service's mounts. 'image' is the value of Image=. */
void implied_add(struct draft *d, const char *image);
