/* SPDX-License-Identifier: Apache-2.0 */
/* How programs of this host find the names of services (docs/guide/service-discovery.md). Pure. */
#pragma once

#include <stdbool.h>

enum name_source {
    NAME_SOURCE_MODULE,   /* libnss_fleet.so.2, by /etc/nsswitch.conf. */
    NAME_SOURCE_RESOLVED, /* systemd-resolved, which asks fleet-dns. */
    NAME_SOURCE_OTHER,    /* A DNS server that an administrator has set up; or nothing. */
};

/* 'nsswitch': the text of nsswitch.conf(5). 'has_interface': fleet-resolver has made its interface for
 * resolved. */
enum name_source name_source_of(const char *nsswitch, bool has_interface);

/* Whether programs query systemd-resolved, by the texts of nsswitch.conf(5) and resolv.conf(5). */
bool name_source_uses_resolved(const char *nsswitch, const char *resolv_conf);
