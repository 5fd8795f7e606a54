/* SPDX-License-Identifier: Apache-2.0 */
/* Loops over the entries of a directory, in no defined order. */
#pragma once

#include <dirent.h>

/* Like opendir(), relative to 'directory_fd', which stays open. 'flags' may have O_NOFOLLOW. */
DIR *directory_open_at(int directory_fd, const char *path, int flags);

/* Like readdir(), but skips "." and "..", and errno is 0 at the end. If 'dir' is NULL, returns NULL and
 * leaves errno as it is. */
const struct dirent *directory_next(DIR *dir);

/* Declares 'entry'. 'dir' may be NULL. After a complete loop, errno is 0 unless the reading has failed. */
/* NOLINTBEGIN(bugprone-macro-parentheses): the argument is a declarator. */
#define DIRECTORY_FOREACH(entry, dir) for (const struct dirent *entry; (entry = directory_next(dir)) != NULL;)
/* NOLINTEND(bugprone-macro-parentheses) */
