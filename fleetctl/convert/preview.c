/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/preview.h"

#include "dns/client/names_conf.h"
#include "units/prefix/rewrite.h"
#include "units/xfleet.h"

/* The converter has given the units their prefix already, so only the services of x-fleet are left. */
static const struct prefix_names *names_of(struct project *p)
{
    struct prefix_names *names = &p->preview_names;

    if (names->prefix != NULL)
        return names;
    names->prefix = xstrdup(project_prefixed(p, ""));
    names->domain = xstrdup("." NAMES_DOMAIN);
    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        _cleanup_(strlist_done) struct strlist aliases = {0}, ports = {0};

        NODE_FOREACH (item, draft_fleet_key(d, "ServiceAlias"))
            xfleet_split_words(node_text(p, item), &aliases);
        NODE_FOREACH (item, draft_fleet_key(d, "Announce"))
            xfleet_split_words(node_text(p, item), &ports);
        for (size_t i = 0; i < ports.count; i++)
            if (strchr(ports.items[i], ':') != NULL)
                strlist_take(&aliases, xstrndup(ports.items[i], strcspn(ports.items[i], ":")));
        for (size_t i = 0; i < aliases.count; i++)
            name_set_add(&names->services, project_lower(p, aliases.items[i]));
    }
    return names;
}

bool preview_owns_service(struct project *p, const char *name)
{
    return p->preview != NULL && prefix_names_match(&names_of(p)->services, name);
}

const char *preview_rename(struct draft *d, const char *option, const char *value)
{
    struct project *p = d->project;
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    if (p->preview == NULL || !matches_any(option, "Announce MaySetCredential Needs ServiceAlias WaitsFor"))
        return value;
    file = unit_file_new();
    unit_file_add(file, XFLEET_SECTION, option, value);
    prefix_rewrite(names_of(p), project_text(p, "%s%s.service", d->name, d->has_replicas ? "@" : ""), file);
    return project_text(p, "%s", file->options[0].value);
}
