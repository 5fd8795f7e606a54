/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/files/overlay.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"

static struct {
    struct strlist roots; /* DIR as it was given, and its real path. Both end in a slash. */
    char *name;
} overlay;

static void add_root(const char *path)
{
    strlist_take(&overlay.roots, xasprintf("%s%s", path, str_has_suffix(path, "/") ? "" : "/"));
}

void overlay_begin(const char *directory, const char *name)
{
    _cleanup_(freep) char *real = realpath(directory, NULL);

    add_root(directory);
    add_root(real ?: directory);
    overlay.name = xstrdup(name);
}

void overlay_end(void)
{
    strlist_done(&overlay.roots);
    free(TAKE_PTR(overlay.name));
}

char *overlay_upper(const char *path)
{
    for (size_t i = 0; i < overlay.roots.count; i++) {
        const char *root = overlay.roots.items[i];
        const size_t size = strlen(root) - 1;
        _cleanup_(freep) char *upper = NULL;
        struct stat st;

        if (strncmp(path, root, size) != 0 || (path[size] != '/' && path[size] != '\0'))
            continue;
        upper = xasprintf("%s%s%s", root, overlay.name, path[size] != '\0' ? path + size : "/");
        /* An overlay that cannot be read must cause an error, and not the original's settings. */
        return lstat(upper, &st) == 0 || errno == EACCES ? TAKE_PTR(upper) : NULL;
    }
    return NULL;
}

char *overlay_find(const char *path)
{
    return overlay_upper(path) ?: xstrdup(path);
}

bool overlay_has(const char *path)
{
    _cleanup_(freep) char *found = overlay_find(path);

    return access(found, F_OK) == 0;
}
