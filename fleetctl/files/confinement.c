/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/files/confinement.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/changes/checkout.h"

#define ONLY_CHECKOUT "with --no-build, this command reads only the files of the checkout"

static bool is_confined;
static struct strlist roots; /* Real paths. */

/* The rest of the path, with its slash; NULL: it is elsewhere. */
static const char *below(const char *real, const char *root)
{
    const size_t size = streq(root, "/") ? 0 : strlen(root);

    return strncmp(real, root, size) == 0 && (real[size] == '/' || real[size] == '\0') ? real + size : NULL;
}

/* Follows the path by its components, because a link in a checkout is its author's, and must not choose
 * another root. NULL: the path begins with nothing that exists. The caller owns the result. */
static char *find_root(const char *path)
{
    _cleanup_(strlist_done) struct strlist parts = {0};
    _cleanup_(freep) char *directory = realpath(path[0] == '/' ? "/" : ".", NULL);

    strlist_add_split(&parts, path, '/');
    for (size_t i = 0; i < parts.count && directory != NULL; i++) {
        _cleanup_(freep) char *next = xasprintf("%s/%s", directory, parts.items[i]), *top = NULL;
        struct stat link, target;

        if (lstat(next, &link) < 0 || stat(next, &target) < 0 || !S_ISDIR(target.st_mode))
            break;
        top = S_ISLNK(link.st_mode) ? checkout_top(directory) : NULL;
        if (top != NULL)
            return TAKE_PTR(top);
        free(directory);
        directory = realpath(next, NULL);
    }
    return directory != NULL ? checkout_top(directory) ?: TAKE_PTR(directory) : NULL;
}

void confinement_begin(const struct strlist *args)
{
    is_confined = true;
    for (size_t i = 0; i < args->count; i++) {
        char *root = find_root(args->items[i]);

        if (root != NULL)
            strlist_take(&roots, root);
    }
}

void confinement_allow(const char *directory)
{
    char *real = is_confined ? realpath(directory, NULL) : NULL;

    if (real != NULL)
        strlist_take(&roots, real);
}

const char *confinement_refusal(const char *real)
{
    if (fnmatch("/proc/*/environ", real, 0) == 0)
        return "it has the variables of a process, which no file may read: name each variable instead";
    if (!is_confined || streq(real, "/dev/null"))
        return NULL;
    for (size_t i = 0; i < roots.count; i++) {
        const char *rest = below(real, roots.items[i]);

        /* CI systems keep their token in .git/config. */
        if (rest != NULL && fnmatch("*/.git", rest, FNM_LEADING_DIR) == 0)
            return "it belongs to git, and " ONLY_CHECKOUT ": name only the files that are needed";
        if (rest != NULL)
            return NULL;
    }
    return "it leads elsewhere, and " ONLY_CHECKOUT ": move it there, or omit --no-build if you "
           "trust the branch";
}
