/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "forward/host_entries.h"

#include "base/alloc.h"
#include "base/bridge.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/name_servers.h"
#include "forward/port_rules.h"
#include "protocol/private_ports.h"

void host_entries_add(struct strlist *entries)
{
    _cleanup_(closedirp) DIR *dir = opendir("/sys/class/net");
    _cleanup_(strlist_done) struct strlist servers = {0};

    name_servers_add(&servers);
    for (size_t i = 0; i < servers.count; i++)
        strlist_take(entries, xasprintf(PORT_RULES_RESOLVER "%s", servers.items[i]));
    DIRECTORY_FOREACH (entry, dir)
        if (!str_has_prefix(entry->d_name, PODMAN_BRIDGES) && bridge_kind_of(entry->d_name) == BRIDGE_UPLINK)
            strlist_take(entries, xasprintf(PORT_RULES_UPLINK "%s", entry->d_name));
}
