/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the key "build" of a service for "fleetctl apply", which builds the image itself. */
#pragma once

#include "fleetctl/convert/draft.h"

/* The value of Image= that stands for the service's recipe until the image is built. */
const char *build_placeholder(const struct draft *d);

/* Adds the recipe to those of the project. 'context' is a URL, or a result of project_path(). */
void build_add_recipe(struct draft *d, struct node *build, const char *context);
