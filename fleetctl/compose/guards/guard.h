/* SPDX-License-Identifier: Apache-2.0 */
/* What the guards share, and the guards themselves. Only for this directory. Pure. */
#pragma once

#include "fleetctl/changes/findings.h"
#include "fleetctl/compose/edit.h"
#include "fleetctl/compose/notation.h"
#include "fleetctl/convert/project.h"
#include "units/quadlet/data_change.h"

/* One guard at work. */
struct guard {
    const char *name;
    const struct edit *edit;
    struct project *texts; /* An empty project, which only keeps the results of guard_text(). */
    struct findings *findings;
};

/* The format may have the marks of units/notation.h. */
#define guard_text(g, ...) project_keep((g)->texts, notation_format(&compose_notation, __VA_ARGS__))

void guard_add(struct guard *g, struct finding finding);

/* An error about a unit, or with NULL about the file. */
void guard_object(struct guard *g, const char *unit, unsigned overruled_by, const char *what,
                  const char *remedy);

/* The enum consent that accepts a loss. The --force that takes units over does not. */
unsigned guard_consent_to_loss(const struct guard *g);

/* An error that this consent overrules. The remedy gets "or use --force" if that works. */
struct finding guard_loss(struct guard *g, const struct compose_unit *new, const char *what,
                          const char *remedy);
void guard_object_to_loss(struct guard *g, const struct compose_unit *new, const char *what,
                          const char *remedy);

/* Whether the edit changes a unit whose data counts. With Sticky=no, it is a cache. */
bool guard_changes_keeper(const struct compose_unit *old);

/* The same for a container. */
bool guard_changes_container_with_data(const struct compose_unit *old);

/* The unit must be a container. */
struct container_file guard_container(const struct compose_unit *unit);

bool guard_is_within(const char *path, const char *directory);

/* The place of a mount's data: a path of the host, or "the volume NAME", perhaps with a path in it. */
const char *guard_place_of(struct guard *g, const struct quadlet_mount *mount);

/* services.c: whose units these are, and which ones go. */
void guard_claims(struct guard *g);
void guard_twins(struct guard *g);
void guard_orphans(struct guard *g);
void guard_schedules(struct guard *g);
void guard_preview_ports(struct guard *g);

/* ports.c: whether the proxies have a service's port. */
void guard_proxy_ports(struct guard *g);

/* settings.c: what a service loses. */
void guard_inputs(struct guard *g);
void guard_protections(struct guard *g);
void guard_placement(struct guard *g);

/* access.c: what a service gains. */
void guard_access(struct guard *g);
void guard_restriction(struct guard *g);

/* mounts.c: whether a service finds its data as before. */
void guard_mounts(struct guard *g);
void guard_volume_files(struct guard *g);

/* databases.c: whether it can read the data. */
void guard_databases(struct guard *g);

/* writers.c: who else gets data. */
void guard_writers(struct guard *g);
void guard_left_data(struct guard *g);

/* secrets.c */
void guard_missing_secrets(struct guard *g);
void guard_changed_secrets(struct guard *g);
void guard_copy_secrets(struct guard *g);
void guard_lost_secrets(struct guard *g);
