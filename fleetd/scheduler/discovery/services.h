/* SPDX-License-Identifier: Apache-2.0 */
/* The names of services (docs/design/discovery.md): which active instances each one has, and which
 * machines get to know it.
 *
 * An instance is listed while systemd reports it as active. While it is about to leave its machine, it is
 * listed apart from the others, and takes their place only if there is no other. What marks a unit also marks
 * its service, so that the record leaves with the turn of the report that changes it, and only to machines
 * that watch the name. */
#pragma once

#include "fleetd/scheduler/state.h"

/* The records with an instance on this machine may have to change. */
void scheduler_mark_services_on(struct scheduler *scheduler, const char *machine_id);

/* Marks the units that have waited for a service (needs.h). */
void scheduler_note_services(struct scheduler *scheduler, struct effects *out);
/* Adds an EFFECT_SERVICES for each record that has changed, and for new watches. */
void scheduler_send_services(struct scheduler *scheduler, struct effects *out);
uint64_t scheduler_services_deadline_ms(const struct scheduler *scheduler); /* When to call it again. */

/* A machine has changed in the registry, or any may have: its name, its address, or whether it is drained. */
void scheduler_note_machine(struct scheduler *scheduler, const char *id);
void scheduler_note_machines(struct scheduler *scheduler);
/* These services have got or lost an address; the list has both. */
void scheduler_note_addresses(struct scheduler *scheduler, const struct strlist *names);
/* The cluster's domain, or the network of the addresses, has changed. */
void scheduler_note_domain(struct scheduler *scheduler);
