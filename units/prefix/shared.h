/* SPDX-License-Identifier: Apache-2.0 */
/* Finds what a staging application shares with its original by an address instead of a name: a URL, a local
 * port, or a path of the host. Pure. */
#pragma once

#include "base/name_set.h"

/* The original application, as one unit of the staging application sees it. */
struct shared_view {
    const char *prefix;
    struct name_set urls;  /* The original publishes these: "NAME[/PATH]". */
    struct name_set ports; /* The original takes these on its machines. */
    char *own_ports;       /* What the staging application takes on the unit's machine, between blanks. */
    bool has_own_network;  /* Its localhost is not the host. */
};

/* Describes the worst finding in a line, with the remedy; NULL: there is none. The caller owns the text.
 * '*ret_is_certain': the line names the original itself. */
char *shared_find(const struct shared_view *view, const char *line, bool is_in_container,
                  bool *ret_is_certain);
