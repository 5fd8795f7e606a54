/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/graph_root.h"

#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"

char *podman_graph_root(void)
{
    _cleanup_(fclosep) FILE *file =
        fopen("/etc/containers/storage.conf", "re") ?: fopen("/usr/share/containers/storage.conf", "re");
    char line[512], path[sizeof line];

    while (file != NULL && fgets(line, sizeof line, file) != NULL)
        if (sscanf(line, " graphroot = %*1[\"']%511[^\"']", path) == 1 && path[0] == '/')
            return xstrdup(path);
    return xstrdup("/var/lib/containers/storage");
}
