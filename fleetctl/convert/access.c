/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/access.h"

#include "fleetctl/convert/variables.h"

void access_mark(struct draft *d, enum draft_section section, size_t first, struct position at,
                 const char *what)
{
    size_t index = 0;

    if (!d->project->is_direct || !project_spend(d->project, at, first))
        return;
    NAME_SET_FOREACH (line, &d->lines[section])
        if (index++ >= first)
            variable_set(&d->accesses, line->name, what, at);
}

void access_mark_volumes(struct draft *d)
{
    struct project *p = d->project;

    NAME_MAP_FOREACH (struct draft, volume, &p->volumes) {
        const struct variable *access = name_map_first(&volume->accesses);
        const char *prefix;

        if (access == NULL || !project_spend(p, access->at, name_set_count(&d->lines[IN_OWN])))
            continue;
        prefix = project_text(p, "Volume=%s.volume:", volume->name);
        NAME_SET_FOREACH (line, &d->lines[IN_OWN])
            if (str_has_prefix(line->name, prefix))
                variable_set(&d->accesses, line->name,
                             project_text(p, "the driver_opts of %s", name_map_name(volume)), access->at);
    }
}
