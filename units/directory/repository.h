/* SPDX-License-Identifier: Apache-2.0 */
/* Tells a clone of a git repository from another repository. No single fact does that: a shallow clone lacks
 * the first commit, and a new repository has no remote. So a repository is known by its marks, which are
 * words of a kind's letter and a hash, with blanks between them. Pure. */
#pragma once

#include "base/str.h"

#define REPOSITORY_MARKS_SIZE_MAX 60u /* Bytes: six marks. */

enum repository_mark {
    MARK_COMMIT = 'C', /* The first commit. */
    MARK_REMOTE = 'R', /* A remote's URL, of which only the owner and the name count. */
    MARK_NAME = 'N',   /* A remote's URL, of which only the name counts. */
    MARK_PATH = 'P',   /* The path of a repository without remotes. */
};

enum repository_match {
    REPOSITORY_SAME,
    REPOSITORY_OTHER,
    /* The first commit and the remote's name agree, but not its owner: another form of the URL, or a fork. */
    REPOSITORY_RELATED,
    REPOSITORY_UNKNOWN,
};

/* Adds a mark, if it is new and fits. */
void repository_add_mark(struct strbuf *marks, enum repository_mark kind, const char *value);

enum repository_match repository_compare(const char *a, const char *b);

/* Whether the stored marks have a remote, and those of a checkout have none. */
bool repository_lacks_remote(const char *stored, const char *marks);

/* The stored marks, with the new ones if the two lists share a mark. A second path is left out, because
 * a pipeline may have a new one in each run. The caller owns the result. */
char *repository_merge(const char *stored, const char *marks);
