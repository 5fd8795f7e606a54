/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes a state directory as root, although the service's user may own parts of its path, and may change
 * them meanwhile. The path is walked by descriptors. A link is followed only
 * if root owns it, and only root can write to the directories above it. */
#pragma once

#include <stdbool.h>

#include "base/err.h"

/* Deletes ROOT/NAME, and ROOT/private/NAME of DynamicUser=. A mount point, or the target of root's link, is
 * emptied and stays. Refuses any other link on the way, and a mount below the directory. With 'only_check',
 * it deletes nothing, and also refuses a directory that a process uses. 'root' itself is trusted. */
int state_tree_delete(const char *root, const char *name, bool only_check, struct err *err);
/* Refuses the directory of a volume if a process uses it. Podman itself knows the containers that mount it.
 */
int state_tree_check_unused(const char *path, struct err *err);

/* Opens the directory above ROOT/PATH by the same rules, and returns its descriptor. -ENOENT: it does not
 * exist. */
int state_tree_open_parent(const char *root, const char *path, bool creates, struct err *err);
/* Refuses a directory that is a mount point, or has one below it. */
int state_tree_check_movable(int parent, int directory, struct err *err);
/* Deletes a directory, which need not exist. */
int state_tree_delete_at(int parent, const char *name, struct err *err);

/* Opens the directory above an absolute path, and returns its descriptor. Follows links by the same rules,
 * also one at the path's end. *ret_name is the entry in that directory, and need not exist. Without
 * 'creates', it may be a missing parent. The caller owns it. */
int state_tree_locate(const char *path, bool creates, char **ret_name, struct err *err);
