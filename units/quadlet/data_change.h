/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a container still finds its data, and can read it, when it gets another unit file. "apply" of a
 * Compose file asks this, and so does a user's rollback. The caller owns each text. Pure. */
#pragma once

#include "units/quadlet/quadlet.h"

/* A container's unit file, and what quadlet_new() has read from it. */
struct container_file {
    const struct unit_file *file;
    const struct quadlet *quadlet;
};

/* One spelling for each path: "/a/b", and "" for the root. */
char *quadlet_plain_path(const char *path);
/* The data behind a mount, for people and for comparisons: a path, or "the volume NAME" and a path in it. */
char *quadlet_mount_place(const struct quadlet_mount *mount);

/* Appends the values of RECORD_PATH for a variable that the unit file does not show: its paths within the
 * container's data, and its data directories. */
void data_change_list_paths(const struct quadlet *quadlet, const char *name, const char *value,
                            struct strlist *ret);

/* The following functions return what would happen, or NULL if nothing would. 'mount' is one of 'before'
 * that has data. */

/* The container no longer writes that data at the mount's target. */
char *data_change_unmounts(const struct container_file *after, const struct quadlet_mount *mount);
/* Its other mounts or its settings lead it away from that data. */
char *data_change_misleads(const struct container_file *before, const struct container_file *after,
                           const struct quadlet_mount *mount);
/* It is a database, and gets another major version. 'may_become': a program that becomes one counts, too. */
char *data_change_converts(const struct container_file *before, const struct container_file *after,
                           bool may_become);
/* Its program finds its data by its host name, which changes. */
char *data_change_renames_host(const struct container_file *before, const struct container_file *after);
