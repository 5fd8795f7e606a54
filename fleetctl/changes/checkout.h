/* SPDX-License-Identifier: Apache-2.0 */
/* The git checkout around a directory of units. The functions take the directory's real path, and the caller
 * owns their results. */
#pragma once

#include <stdbool.h>

struct checkout {
    char *top;    /* Of the files. */
    char *git;    /* The directory with its HEAD and index. */
    char *common; /* The one that it shares with the other worktrees of its repository. */
};

/* NULL: the directory is in no checkout. */
char *checkout_top(const char *real);

/* Returns false if the directory is in no checkout. */
bool checkout_find(const char *real, struct checkout *ret);
void checkout_done(struct checkout *checkout);

/* The cluster's name for the directory. Within a checkout it is "./prod/units", the same in every clone. The
 * top of a checkout has its own name, and any other directory its whole path. */
char *checkout_directory_name(const char *real);

/* The repository's marks (units/directory/repository.h); "": there are none. */
char *checkout_marks(const char *real);
