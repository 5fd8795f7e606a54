/* SPDX-License-Identifier: Apache-2.0 */
/* Removes a test's directory with its contents. Follows no link. */
#pragma once

#include <ftw.h>
#include <stdio.h>

static inline int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *walk)
{
    return remove(path);
}

/* Returns 0 or -1. */
static inline int remove_directory(const char *path)
{
    return nftw(path, remove_entry, 16, FTW_DEPTH | FTW_PHYS);
}
