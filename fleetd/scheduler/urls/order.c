/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/urls/order.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/index.h"
#include "raftstore/registry/sites.h"
#include "units/health/visit.h"

const struct registry_revision *urls_judged_revision(const struct registry *registry,
                                                     const struct registry_unit *instance,
                                                     const struct registry_content *content)
{
    const struct registry_revision *revision =
        content != NULL ? registry_revision_with(registry, instance, content) : NULL;

    return revision != NULL && revision->url_stage != URLS_UNJUDGED ? revision : NULL;
}

/* Adds the name and path of a claim (route_claims.h) that has one of these names, but another path. */
static void add_if_foreign(const struct publish_rules *rules, const char *claim, struct strlist *foreign)
{
    const size_t name_size = strcspn(claim, " ");
    _cleanup_(freep) char *name = xstrndup(claim, name_size),
                          *path = xstrndup(claim + name_size + 1, strcspn(claim + name_size + 1, " "));
    bool has_name = false;

    for (size_t i = 0; i < rules->count; i++) {
        if (rules->urls[i].entry_port != 0 || !streq(rules->urls[i].name, name))
            continue;
        if (streq(rules->urls[i].path, path))
            return;
        has_name = true;
    }
    if (has_name)
        strlist_take(foreign, visit_place(name, path));
}

bool urls_fill_order(const struct registry *registry, const struct registry_unit *instance,
                     const struct registry_content *content, struct strlist *foreign, Fleet__UrlOrder *ret)
{
    const struct publish_rules *rules = &registry_requirements(instance, content)->publish;
    _cleanup_(strlist_done) struct strlist claims = {0};
    const struct registry_revision *revision;

    if (visit_url_count(rules) == 0 || registry_level(registry) < FEATURE_LEVEL_URL_VERDICTS)
        return false;
    registry_index_add_keys(registry, INDEX_ROUTES, &claims);
    for (size_t i = 0; i < claims.count; i++)
        add_if_foreign(rules, claims.items[i], foreign);
    strlist_sort(foreign);
    fleet__url_order__init(ret);
    ret->foreign = foreign->items;
    ret->n_foreign = foreign->count;
    revision = urls_judged_revision(registry, instance, content);
    if (revision == NULL || revision->healthy)
        return true;
    ret->is_proven = revision->url_stage == URLS_PROVEN;
    for (size_t i = 0; i < visit_url_count(rules); i++)
        if (registry_site_state(registry, instance, &rules->urls[i]).is_served)
            ret->required |= UINT64_C(1) << i;
    return true;
}
