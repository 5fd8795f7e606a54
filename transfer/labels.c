/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/labels.h"

#include <limits.h>
#include <sys/xattr.h>
#include <syslog.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "transfer/programs.h"

#define LABEL "security.selinux"

static bool has_selinux(void)
{
    return access("/sys/fs/selinux/enforce", F_OK) == 0;
}

void labels_copy(int model, int copy)
{
    char label[PATH_MAX];
    const ssize_t size = has_selinux() ? fgetxattr(model, LABEL, label, sizeof label) : 0;

    if (size > 0 && fsetxattr(copy, LABEL, label, (size_t)size, 0) < 0)
        syslog(LOG_WARNING, "The copy of a volume lacks the SELinux label %.*s: %m", (int)size, label);
}

void labels_restore(int parent, const char *name)
{
    _cleanup_(freep) char *link = xasprintf("/proc/self/fd/%d", parent), *path = NULL;
    char above[PATH_MAX] = "";
    struct err why = {0};

    if (!has_selinux() || readlink(link, above, sizeof above - 1) <= 0)
        return;
    path = xasprintf("%s/%s", above, name);
    if (program_run(ARGUMENTS("restorecon", "-R", path), NULL, &why) < 0)
        syslog(LOG_WARNING, "%s may have wrong SELinux labels: %s", path, why.text);
}
