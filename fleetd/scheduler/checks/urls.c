/* SPDX-License-Identifier: Apache-2.0 */
/* Checks Publish=: a name and path belong to one service, and the cluster can route them. */
#include <config.h>

#include <errno.h>

#include "base/alloc.h"
#include "base/name_set.h"
#include "fleetd/scheduler/checks/rows.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/route_claims.h"
#include "raftstore/registry/route_table.h"

/* The URLs that the cluster has after a change. */
struct owners {
    struct name_map by_place; /* Name and path -> struct owner. */
    size_t url_count;
};

struct owner {
    const char *unit;
    bool has_scheme[2]; /* By 'is_https'. */
};

static void owners_done(struct owners *owners)
{
    name_map_done(&owners->by_place, NULL);
}

static bool is_same_service(const char *unit, const char *other)
{
    _cleanup_(freep) char *a = service_name_of(unit), *b = service_name_of(other);

    return a != NULL && b != NULL && streq(a, b);
}

/* Adds all URLs, also after an error. */
static int claim(struct owners *owners, const char *unit, const struct publish_rules *rules, struct err *err)
{
    int r = 0;

    for (size_t i = 0; i < rules->count; i++) {
        const struct published_url *url = &rules->urls[i];
        _cleanup_(freep) char *place = xasprintf("%s%s", url->name, url->path),
                              *text = published_url_text(url);
        struct owner *owner = NAME_MAP_ENSURE(&owners->by_place, place, struct owner);

        if (owner->unit == NULL)
            owner->unit = unit;
        else if (r == 0 && !is_same_service(unit, owner->unit))
            r = err_set(err, -EINVAL,
                        "Publish=%s: it is taken by %s; choose another name or path, or remove it there",
                        text, owner->unit);
        owners->url_count += !owner->has_scheme[url->is_https];
        owner->has_scheme[url->is_https] = true;
    }
    if (r == 0 && owners->url_count > ROUTES_MAX)
        return err_set(err, -E2BIG, "Publish=: the cluster would have more than %u URLs, which is the limit",
                       ROUTES_MAX);
    return r;
}

/* Adds the stored units whose files the transaction leaves alone. */
static void claim_stored(struct owners *owners, const struct unit_changes *changes)
{
    _cleanup_(strlist_done) struct strlist keys = {0};
    _cleanup_(name_set_done) struct name_set seen = {0};
    const struct registry_unit *instance;

    registry_index_add_keys(changes->registry, INDEX_ROUTES, &keys);
    for (size_t i = 0; i < keys.count; i++)
        REGISTRY_FOREACH (instance, changes->registry, INDEX_ROUTES, keys.items[i]) {
            const struct registry_unit *unit = registry_history_owner(changes->registry, instance);

            if (name_set_add(&seen, unit->name) && changes_leave_file(changes, unit))
                claim(owners, unit->name,
                      &registry_requirements(unit, registry_wanted_content(unit))->publish, NULL);
        }
}

int check_urls(struct unit_changes *changes, struct unit_change **culprit, struct err *err)
{
    _cleanup_(owners_done) struct owners owners = {0};

    CHANGES_FOREACH (change, changes) {
        int r;

        if (change->requirements == NULL || change->requirements->publish.count == 0)
            continue;
        if (owners.url_count == 0)
            claim_stored(&owners, changes);
        r = check_require_network(changes, "Publish=", err);
        if (r >= 0 && route_table_is_displaced_by(registry_credential(changes->registry, CREDENTIAL_ROUTES)))
            r = err_set(err, -EINVAL,
                        "Publish= needs the name of your credential " CREDENTIAL_ROUTES
                        " for the route table; store the value under another name, and remove this one");
        if (r >= 0)
            r = claim(&owners, change->name, &change->requirements->publish, err);
        *culprit = change;
        if (r < 0)
            return r;
    }
    return 0;
}
