/* SPDX-License-Identifier: Apache-2.0 */
/* A service's image, and the commands that build it. */
#pragma once

#include "fleetctl/convert/draft.h"

/* Adds Image=, and returns its value. */
const char *image_add(struct draft *d);

/* Appends the words of EXPOSE in the service's Dockerfile: those of the built stage, and of its base stages.
 */
void image_list_exposed(struct draft *d, struct strlist *ret);

/* The name as Docker prints it, without the default registry and tag. */
const char *image_short_name(struct project *p, const char *image);

/* Whether the image is a well-known database or the like. Such a service is restarted by default, is never
 * published by a proxy's default rule, and gets a warning for an open port. */
bool image_is_server(const struct draft *d);
