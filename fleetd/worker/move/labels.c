/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/move/labels.h"

#include <limits.h>
#include <sys/xattr.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/worker/move/programs.h"

#define LABEL "security.selinux"

static bool has_selinux(void)
{
    return access("/sys/fs/selinux/enforce", F_OK) == 0;
}

void labels_copy(int model, int copy)
{
    char label[PATH_MAX];
    const ssize_t size = has_selinux() ? fgetxattr(model, LABEL, label, sizeof label) : 0;

    if (size > 0)
        (void)fsetxattr(copy, LABEL, label, (size_t)size, 0);
}

void labels_restore(int parent, const char *name)
{
    _cleanup_(freep) char *link = xasprintf("/proc/self/fd/%d", parent), *path = NULL;
    char above[PATH_MAX] = "";

    if (!has_selinux() || readlink(link, above, sizeof above - 1) <= 0)
        return;
    path = xasprintf("%s/%s", above, name);
    (void)program_run(ARGUMENTS("restorecon", "-R", path), NULL, NULL);
}
