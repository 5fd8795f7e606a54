/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/name_servers.h"

#include <stdio.h>

#include "base/cleanup.h"

static void add_from(struct strlist *addresses, const char *path)
{
    _cleanup_(fclosep) FILE *file = fopen(path, "re");
    char line[256], address[64];

    while (file != NULL && fgets(line, sizeof line, file) != NULL)
        if (sscanf(line, " nameserver %63[^ \t\r\n#;]", address) == 1 && !strlist_has(addresses, address))
            strlist_add(addresses, address);
}

void name_servers_add(struct strlist *addresses)
{
    /* Podman reads the other files if the first one names a resolver on loopback. */
    add_from(addresses, "/etc/resolv.conf");
    add_from(addresses, "/run/systemd/resolve/resolv.conf");
    add_from(addresses, "/run/NetworkManager/no-stub-resolv.conf");
}
