/* SPDX-License-Identifier: Apache-2.0 */
/* Where systemd mounts the unified hierarchy of control groups. */
#pragma once

#include <linux/magic.h>
#include <sys/vfs.h>

static inline const char *cgroup_root(void)
{
    struct statfs st;

    return statfs("/sys/fs/cgroup", &st) == 0 && st.f_type == CGROUP2_SUPER_MAGIC ? "/sys/fs/cgroup"
                                                                                  : "/sys/fs/cgroup/unified";
}
