/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/output/unit_sections.h"

#include <errno.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/output/output.h"

int unit_sections_read(struct ctl *ctl, const char *resource, const char *name, json_t **ret)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(name), *path = xasprintf("%s/%s", resource, escaped);
    struct err err = {0};
    int r = ctl_read(ctl, path, ret, &err);

    if (r == -ENOENT) {
        print_error("Unit %s not found", name);
        return CTL_EXIT_NO_UNIT;
    }
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving Unit %s", name);
    return CTL_EXIT_DONE;
}

void unit_sections_separate(struct unit_sections *printed)
{
    if (printed->some)
        putchar('\n');
    printed->some = true;
}

/* Names the replicas of each template instead of it. Without a leader, the template stays. */
static void name_replicas(struct cluster_units *stored, struct strlist *names)
{
    _cleanup_(strlist_done) struct strlist before = {0};

    strlist_copy(&before, names);
    if (cluster_units_expand_templates(stored, names, NULL) < 0)
        strlist_copy(names, &before);
}

int unit_sections_print(struct ctl *ctl, const struct strlist *args, bool replicas,
                        int (*print)(struct ctl *ctl, const char *name, struct unit_sections *printed))
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    _cleanup_(strlist_done) struct strlist names = {0};
    struct unit_sections printed = {0};
    struct err err = {0};
    int r = cluster_units_init(&stored, ctl, 0, &err), worst = CTL_EXIT_DONE;

    if (r == 0)
        r = cluster_units_resolve_all(&stored, args, CLUSTER_UNITS_ALL, &names, &err);
    if (r == 0 && replicas)
        name_replicas(&stored, &names);
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving units");
    printed.several = names.count > 1;
    for (size_t i = 0; i < names.count; i++) {
        int code = print(ctl, names.items[i], &printed);

        worst = code > worst ? code : worst;
    }
    return worst;
}
