/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/podman_runtime.h"

#include <stdio.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/str.h"

#define CONFIGURATION     "/etc/containers/containers.conf"
#define CONFIGURATION_MAX ((size_t)1 << 20)

static bool names_other_runtime(const char *path)
{
    _cleanup_(freep) char *text = NULL;
    _cleanup_(strlist_done) struct strlist lines = {0};
    size_t size;

    if (file_read(path, CONFIGURATION_MAX, &text, &size) < 0)
        return false;
    strlist_add_split(&lines, text, '\n');
    for (size_t i = 0; i < lines.count; i++) {
        char name[16];

        if (sscanf(lines.items[i], " runtime = %*[\"']%15[^\"']", name) == 1 && !streq(name, "crun"))
            return true;
    }
    return false;
}

/* Whether containers.conf selects a runtime other than crun. That runtime may be a sandbox like gVisor. */
static bool has_own_runtime(void)
{
    _cleanup_(closedirp) DIR *dir = opendir(CONFIGURATION ".d");

    DIRECTORY_FOREACH (entry, dir) {
        _cleanup_(freep) char *path = xasprintf(CONFIGURATION ".d/%s", entry->d_name);

        if (str_has_suffix(path, ".conf") && names_other_runtime(path))
            return true;
    }
    return names_other_runtime(CONFIGURATION);
}

bool podman_prefers_runc(void)
{
    char enabled[4] = "";

    if (file_read_head("/sys/module/apparmor/parameters/enabled", enabled, sizeof enabled) <= 0 ||
        enabled[0] != 'Y')
        return false;
    return access("/etc/apparmor.d/crun", F_OK) == 0 && !has_own_runtime() &&
           (access("/usr/bin/runc", X_OK) == 0 || access("/usr/sbin/runc", X_OK) == 0);
}
