/* SPDX-License-Identifier: Apache-2.0 */
/* A list of paths within a tree, as in struct scan_entry. As bytes, each path has a NUL behind it.
 *
 * A backlog is such a list in /run: the paths of a shadow that may have changed since a reader, such as a
 * slot, was last equal to it. A token identifies the reader's state then. Without the file, or with another
 * token, the reader must compare the whole tree. */
#pragma once

#include <stdint.h>

#include "base/str.h"

#define PATH_LIST_SIZE_MAX (8u << 20)

/* Fills *ret with the sorted paths, each once. Returns false if there are too many, or if one is malformed or
 * could leave the tree. */
bool path_list_parse(const char *bytes, size_t size, struct strlist *ret);

/* 'base' is the path of the shadow's roster. */
void backlog_reset(const char *base, const char *reader, uint64_t token);
/* Before an update of the shadow: removes the backlog if one of its entries has changed there. */
void backlog_verify(const char *base, const char *reader, int shadow);
/* After an update. 'paths' is NULL if the changes are unknown. */
void backlog_add(const char *base, const char *reader, int shadow, const struct strbuf *paths);
bool backlog_read(const char *base, const char *reader, uint64_t token, struct strlist *ret);
