/* SPDX-License-Identifier: Apache-2.0 */
/* Joins Compose files and services: an override file, "include" and "extends". Each node keeps the name of
 * its file, because a relative path begins there. */
#pragma once

#include "fleetctl/convert/node.h"

#define MERGED_AS_MAPS "environment labels annotations sysctls depends_on networks"

/* Gives "- NAME=VALUE" the form "NAME: VALUE". */
void merge_make_map(struct project *p, struct node *node);

/* Loads the file, and its override file if it has one. Sets the project's root and name. */
void merge_read_project(struct project *p, const char *file_name);
