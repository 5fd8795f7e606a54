/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/cycle.h"

#include <errno.h>
#include <stdlib.h>

#include <uthash.h>

#include "base/alloc.h"
#include "base/hash_free.h"

struct visit {
    const char *name; /* Borrowed from the lists of peers. */
    const struct strlist *peers;
    size_t next;         /* The next peer to visit. */
    struct visit *above; /* The one that names this one; NULL for the first. */
    bool finished;       /* No path from here leads back. */
    UT_hash_handle hh;
};

static struct visit *visit_add(struct visit **visits, const char *name, struct visit *above,
                               cycle_peers *peers, void *data)
{
    struct visit *visit = NEW0(struct visit);

    visit->name = name;
    visit->peers = peers(name, data);
    visit->above = above;
    HASH_ADD_KEYPTR(hh, *visits, visit->name, strlen(visit->name), visit);
    return visit;
}

static int refuse_circle(const char *option, const struct visit *last, const struct visit *first,
                         struct err *err)
{
    struct strlist names = {0};
    struct strbuf path = {0};
    int r;

    for (const struct visit *visit = last; visit != NULL && visit != first; visit = visit->above)
        strlist_add(&names, visit->name);
    for (size_t i = names.count; i > 0; i--)
        strbuf_addf(&path, "%s for ", names.items[i - 1]);
    strbuf_addf(&path, "%s", first->name);
    r = err_set(err, -EINVAL, "unresolvable requirements: %s forms a cycle: %s waits for %s", option,
                first->name, path.text);
    strlist_done(&names);
    strbuf_done(&path);
    return r;
}

/* A depth-first search without recursion, because a chain of peers may have as many units as the cluster. */
static int search(const char *option, struct visit **visits, const char *name, cycle_peers *peers, void *data,
                  struct err *err)
{
    struct visit *at = visit_add(visits, name, NULL, peers, data), *seen;

    while (at != NULL) {
        const char *peer;

        if (at->peers == NULL || at->next >= at->peers->count) {
            at->finished = true;
            at = at->above;
            continue;
        }
        peer = at->peers->items[at->next++];
        HASH_FIND_STR(*visits, peer, seen);
        if (seen == NULL)
            at = visit_add(visits, peer, at, peers, data);
        else if (!seen->finished)
            return refuse_circle(option, at, seen, err);
    }
    return 0;
}

int cycle_check(const char *option, const char *name, cycle_peers *peers, void *data, struct err *err)
{
    struct visit *visits = NULL;
    int r = search(option, &visits, name, peers, data, err);

    HASH_FREE_ALL(visits, free);
    return r;
}
