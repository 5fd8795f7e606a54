/* SPDX-License-Identifier: Apache-2.0 */
/* A Compose service is the unit NAME.service, or with replicas the template NAME@.service. If it changes
 * between these two forms, the new unit is the successor of the old one (docs/design/compose.md). Pure.
 *
 * The registry stores nothing else for that. A successor continues the revision numbers of its predecessor,
 * so the unit whose history begins with the higher number is the newer one. */
#pragma once

#include "raftstore/registry/registry.h"

/* "web@.service" for "web.service", and the reverse. NULL: the unit is neither. The caller owns the name. */
char *successor_other_name(const char *unit);

bool registry_is_compose_service(const struct registry *registry, const struct registry_unit *unit);

/* Whether the unit is the newer form of the service 'other'. */
bool registry_succeeds(const struct registry *registry, const struct registry_unit *unit,
                       const struct registry_unit *other);

/* Whether a unit of its application needs it for MachineOf=, or would after the failure of its rollout. */
bool registry_is_followed(const struct registry *registry, const struct registry_unit *unit);

/* What has changed since an earlier unit file of a Compose service, so that the file cannot come back. */
enum misfit {
    MISFIT_NONE,
    MISFIT_REPLICAS, /* The service, or one in its MachineOf=, has changed its form. */
    MISFIT_SCHEDULE, /* It has got or lost its timer. */
};

enum misfit registry_find_misfit(const struct registry *registry, const struct registry_unit *unit,
                                 const struct registry_content *earlier);
/* Continues "revision 3 is ". */
const char *misfit_text(enum misfit misfit);

/* ---- for the registry itself ---- */

/* The number of the revision with which the unit's history begins. */
unsigned registry_first_revision_number(const struct registry *registry, const struct registry_unit *unit);

/* The unit is about to be destroyed. Its successor, if it has one, gets its revisions. */
void registry_pass_on_history(struct registry *registry, const struct registry_unit *unit);

/* A rollout of this unit has ended. Adds the units of its application whose successors have taken over. */
void registry_list_succeeded(const struct registry *registry, const struct registry_unit *unit,
                             struct strlist *ret);
