/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/guards/guard.h"

/* ---- findings ---- */

void guard_add(struct guard *g, struct finding finding)
{
    finding.check = g->name;
    findings_add(g->findings, &finding);
}

void guard_object(struct guard *g, const char *unit, unsigned overruled_by, const char *what,
                  const char *remedy)
{
    guard_add(g, (struct finding){.severity = SEVERITY_ERROR,
                                  .overruled_by = overruled_by,
                                  .unit = unit,
                                  .what = what,
                                  .remedy = remedy});
}

unsigned guard_consent_to_loss(const struct guard *g)
{
    return edit_takes_over(g->edit) ? CONSENT_NONE : CONSENT_FORCE;
}

struct finding guard_loss(struct guard *g, const struct compose_unit *new, const char *what,
                          const char *remedy)
{
    const unsigned consent = guard_consent_to_loss(g);

    if (consent == CONSENT_FORCE)
        remedy = guard_text(g, "%s, or use --force", remedy);
    return (struct finding){.severity = SEVERITY_ERROR,
                            .overruled_by = consent,
                            .unit = new->name,
                            .what = what,
                            .remedy = remedy};
}

void guard_object_to_loss(struct guard *g, const struct compose_unit *new, const char *what,
                          const char *remedy)
{
    guard_add(g, guard_loss(g, new, what, remedy));
}

/* ---- data ---- */

bool guard_changes_keeper(const struct compose_unit *old)
{
    return edit_changes(old) && old->rules->state.written.count > 0 && old->rules->state.sticky != STICKY_NO;
}

bool guard_changes_container_with_data(const struct compose_unit *old)
{
    return guard_changes_keeper(old) && old->rules->quadlet != NULL;
}

struct container_file guard_container(const struct compose_unit *unit)
{
    return (struct container_file){unit->file, unit->rules->quadlet};
}

bool guard_is_within(const char *path, const char *directory)
{
    return streq(path, directory) || is_below(path, directory);
}

const char *guard_place_of(struct guard *g, const struct quadlet_mount *mount)
{
    return project_keep(g->texts, quadlet_mount_place(mount));
}
