/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/podman_runtime.h"

#include <unistd.h>

#include "base/file.h"

bool podman_prefers_runc(void)
{
    char enabled[4] = "";

    if (file_read_head("/sys/module/apparmor/parameters/enabled", enabled, sizeof enabled) <= 0 ||
        enabled[0] != 'Y')
        return false;
    return access("/etc/apparmor.d/crun", F_OK) == 0 &&
           (access("/usr/bin/runc", X_OK) == 0 || access("/usr/sbin/runc", X_OK) == 0);
}
