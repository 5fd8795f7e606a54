/* SPDX-License-Identifier: Apache-2.0 */
/* A service's volumes, configs and secrets. Files that it reads are copied to files/, directories that it
 * writes become volumes, and secret files become credentials. */
#pragma once

#include "fleetctl/convert/draft.h"

/* Records the values of the secrets, so that no copied directory contains one. */
void mounts_learn_secrets(struct project *p);

/* Records the directories that the service writes. Comes for all services before any mount is added. */
void mounts_read(struct draft *d);

/* Adds target -> struct mount for each of the service's volumes. */
void mounts_list(struct draft *d, struct name_map *ret);

/* Each takes one item of the service's list. */
void mounts_add_volume(struct draft *d, struct node *item);
void mounts_add_config(struct draft *d, struct node *item);
void mounts_add_secret(struct draft *d, struct node *item);

/* Mounts the volumes that lie within the service's relative directories. All services must have their mounts.
 */
void mounts_add_nested(struct draft *d);

/* One spelling for each relative path: "./a/b". 'parent' replaces a leading "..". */
const char *mounts_clean_path(struct project *p, const char *path, const char *parent);
