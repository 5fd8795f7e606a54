/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the host's own unit file, from a package or its administrator, that has the name of a unit of the
 * cluster. The agent searches systemd's search path before it writes the cluster's unit. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/str.h"
#include "units/file.h"

struct host_unit {
    char *path;    /* NULL: there is none. */
    bool wins;     /* systemd prefers it to the cluster's file, which cannot replace it. */
    bool masked;   /* It is a mask until the next boot, which the agent's link would remove. */
    bool alias;    /* It is another name of a unit of the host. */
    bool template; /* It is the template of the instance with this name. */
    /* The host uses it: it is enabled, or other units start it. Otherwise it stands in the way only while
     * it runs. */
    bool used;
};

/* The directories in which systemd looks for unit files. Returns false if they are unknown. */
bool host_unit_search_path(bool user, struct strlist *ret);

/* 'links' is the directory into which systemd links the cluster's units, 'directory' that of their files.
 * Links from one to the other are not found; nor is a permanent mask, because systemd reports that one
 * itself. The caller ends the result with host_unit_done(). */
struct host_unit host_unit_find(const char *links, const char *directory, const char *name, bool user);
void host_unit_done(struct host_unit *host_unit);

/* Whether there is a file or a link at 'path'. */
bool host_unit_is_at(const char *path);

/* Whether the file at 'path' differs from 'file', which may be NULL, at most in [X-Fleet]. */
bool host_unit_is_same(const char *path, const struct unit_file *file);

/* Whether the unit consists of the cluster's file alone: no other file in systemd's search path replaces it
 * or adds to it. Drop-ins for all services do not count. */
bool host_unit_is_alone(const char *links, const char *directory, const char *name, bool user);

/* Whether host_unit_find() finds one. 'links' NULL: the directory is unknown, and none is found. */
static inline bool host_unit_exists(const char *links, const char *directory, const char *name, bool user)
{
    struct host_unit host_unit = {0};
    bool found;

    if (links != NULL)
        host_unit = host_unit_find(links, directory, name, user);
    found = host_unit.path != NULL;
    host_unit_done(&host_unit);
    return found;
}
