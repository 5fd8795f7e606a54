/* SPDX-License-Identifier: Apache-2.0 */
/* The templates that a machine gets with its units, so that its systemd can make the instances that the units
 * name (OnFailure=alert@%n.service). A share contains them for each unit that it assigns, and again when they
 * change. The machine itself finds out when it needs a template no more (fleetd/agent/files/templates.h).
 *
 * An instance that is a unit of the cluster needs no template: the leader decides where that unit runs, and
 * systemd must not start a second one. */
#pragma once

#include "fleetd/scheduler/state.h"

/* Appends the names of the templates that the unit needs on its machine, unless they are in the list already.
 */
void scheduler_add_templates(const struct scheduler *scheduler, const struct registry_unit *unit,
                             struct strlist *ret);
/* Marks the units that need a template that has changed. */
void scheduler_mark_templates(struct scheduler *scheduler, const struct registry_changes *changes);
