/* SPDX-License-Identifier: Apache-2.0 */
/* The user of "fleetctl exec --user", by the files passwd and group of a container or of the host. */
#pragma once

#include <sys/types.h>

#include "base/err.h"

#define EXEC_GROUPS_MAX 1024u

struct exec_user {
    uid_t uid;
    gid_t gid, groups[EXEC_GROUPS_MAX];
    size_t group_count;
    char name[256], home[256]; /* "" and "/" for a number that the file lacks; its group is then 0. */
};

/* 'text' is USER[:GROUP], each a name or a number. No link leads out of the directory 'root'. */
int exec_user_find(int root, const char *text, struct exec_user *ret, struct err *err);
