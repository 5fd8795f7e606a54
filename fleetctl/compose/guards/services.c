/* SPDX-License-Identifier: Apache-2.0 */
/* The guards of an application's identity: no edit takes, doubles or destroys units without the user's word.
 */
#include <config.h>

#include "fleetctl/compose/guards/guard.h"
#include "fleetctl/quadlet/compose_record.h"

void guard_claims(struct guard *g)
{
    NAME_MAP_FOREACH (struct edit_claim, claim, &g->edit->claims)
        guard_object(g, NULL, CONSENT_FORCE,
                     guard_text(g, "%s was applied from %s%s", claim->subject, claim->place ?: "a unit file",
                                claim->is_other_repository ? " of another repository" : ""),
                     "if this file replaces that, use --force once; otherwise give the project another "
                     "top-level name");
}

void guard_twins(struct guard *g)
{
    NAME_MAP_FOREACH (struct edit_twin, twin, &g->edit->twins)
        guard_object(g, NULL, CONSENT_FORCE,
                     guard_text(g, "%s runs as the project %s, and %s starts beside it, without its data",
                                twin->place, name_map_name(twin), g->edit->project),
                     guard_text(g,
                                "to update it, write \"name: %s\" at the top; for a second application, use "
                                "--as=NAME or --force",
                                name_map_name(twin)));
}

static const char *describe_orphan(struct guard *g, const struct compose_unit *old)
{
    if (old->successor != NULL)
        return guard_text(g, "%s is replaced by %s, which interrupts the service", old->name,
                          old->successor->name);
    return guard_text(g, "%s has no active service in the file any more%s", old->name,
                      old->rules->state.written.count > 0
                          ? ", and its data stays on its machine (see fleetctl list-data --all)"
                          : "");
}

void guard_orphans(struct guard *g)
{
    NAME_MAP_FOREACH (struct compose_unit, old, &g->edit->before)
        if (edit_removes(g->edit, old) && !edit_changes_form(g->edit, old))
            guard_object(g, old->successor != NULL ? old->successor->name : NULL, CONSENT_PRUNE,
                         describe_orphan(g, old), "to destroy the old unit, use --prune");
}

static void check_ports(struct guard *g, const struct compose_unit *new, const struct quadlet *theirs)
{
    const struct quadlet *ours = new->rules->quadlet;

    for (size_t i = 0; i < theirs->port_count; i++)
        for (size_t j = 0; j < ours->port_count; j++)
            if (ours->ports[j].first <= theirs->ports[i].last &&
                theirs->ports[i].first <= ours->ports[j].last)
                guard_object_to_loss(
                    g, new, guard_text(g, "the original has the host's port %u, too", ours->ports[j].first),
                    "write a variable in ports");
}

/* The preview could take the port on the machine to which the original would fail over. */
void guard_preview_ports(struct guard *g)
{
    NAME_MAP_FOREACH (struct compose_unit, new, &g->edit->after)
        if (!new->is_kept &&new->original != NULL &&new->original->rules->quadlet != NULL)
            check_ports(g, new, new->original->rules->quadlet);
}

/* Without its key, a job is a service like any other. */
void guard_schedules(struct guard *g)
{
    NAME_MAP_FOREACH (struct compose_unit, old, &g->edit->before)
        if (edit_changes(old) && record_has(old->file, RECORD_SCHEDULED, "yes") &&
            !record_has(old->successor->file, RECORD_SCHEDULED, "yes"))
            guard_add(g, (struct finding){.severity = SEVERITY_WARNING,
                                          .unit = old->successor->name,
                                          .what = "it loses its schedule, so it starts now",
                                          .remedy = "to end the job, remove the service instead"});
}
