/* SPDX-License-Identifier: Apache-2.0 */
/* A privileged file gives the user who runs it further rights: it is set-uid or set-gid, or has file
 * capabilities. The source of a copy usually also chooses what the unit's user runs, so such a file would
 * make root of the source root of the target. The receiver's jail (jail.h) keeps out device nodes. */
#pragma once

#include <stdint.h>

#include "base/err.h"

/* Fails with -EPERM if the tree has privileged files, and names the first ones. The search ends at
 * 'until_ms', and the rest of the tree then passes. */
int privileges_check(int directory, uint64_t until_ms, struct err *err);
/* Only finds them. *ret has their names, or is NULL. The caller owns it, also after a failure. */
int privileges_find(int directory, uint64_t until_ms, char **ret, struct err *err);
