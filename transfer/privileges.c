/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/privileges.h"

#include <sys/xattr.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "transfer/trees/scan.h"

/* The leader cuts a machine's error at 400 bytes, and the advice comes last. */
#define NAMED_MAX      3u
#define NAMED_PATH_MAX 40u

struct search {
    uint64_t until_ms;
    struct strbuf names;
    size_t count;
};

/* A file whose attribute cannot be read counts as having it. */
static bool has_capabilities(int directory, const char *name)
{
    _cleanup_(freep) char *path = xasprintf("/proc/self/fd/%d/%s", directory, name);

    return lgetxattr(path, "security.capability", NULL, 0) >= 0 ||
           (errno != ENODATA && errno != ENOTSUP && errno != ENOENT);
}

/* NULL: the entry gives no privilege. The kernel ignores set-gid without the group's right to execute, and
 * clears the bit if a user outside the group adds that right. */
static const char *privilege_of(const struct scan_entry *entry)
{
    const mode_t mode = entry->st.st_mode;

    if (!S_ISREG(mode))
        return NULL;
    if ((mode & S_ISUID) != 0)
        return "set-uid";
    if ((mode & S_ISGID) != 0 && (mode & S_IXGRP) != 0)
        return "set-gid";
    return has_capabilities(entry->directory, entry->name) ? "capabilities" : NULL;
}

static bool visit(const struct scan_entry *entry, void *data)
{
    struct search *search = data;
    const char *privilege = privilege_of(entry), *path = entry->path + strlen("./");
    const size_t hidden = strlen(path) > NAMED_PATH_MAX ? strlen(path) - NAMED_PATH_MAX : 0;

    if (privilege != NULL && search->count++ < NAMED_MAX)
        strbuf_addf(&search->names, "%s%s%s (%s)", search->count > 1 ? ", " : "", hidden > 0 ? "..." : "",
                    path + hidden, privilege);
    return now_ms() < search->until_ms;
}

int privileges_find(int directory, uint64_t until_ms, char **ret, struct err *err)
{
    struct search search = {.until_ms = until_ms};
    const int r = scan_walk(directory, visit, &search, err);

    if (search.count > NAMED_MAX)
        strbuf_addf(&search.names, " and %zu more", search.count - NAMED_MAX);
    *ret = search.names.text;
    return r;
}

int privileges_check(int directory, uint64_t until_ms, struct err *err)
{
    _cleanup_(freep) char *names = NULL;
    const int r = privileges_find(directory, until_ms, &names, err);

    return names == NULL ? r
                         : err_set(err, -EPERM,
                                   "its home is not a trusted machine, and it has privileged files: %s; "
                                   "remove them, or, if "
                                   "you trust that machine, use move --allow-setuid",
                                   names);
}
