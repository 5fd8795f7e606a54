/* SPDX-License-Identifier: Apache-2.0 */
/* The replicas of a template: instances that the cluster keeps because the template's unit file has Replicas=
 * (fleet.unit(5)). They are ordinary units, NAME@1.service and so on. Their numbers are stored with the
 * template. So instances that a user created by name are never counted, changed or removed. Pure. */
#pragma once

#include "raftstore/registry/registry.h"

/* How many replicas the template is to have when it is started. */
unsigned registry_replicas_goal(const struct registry_unit *template);
/* How many replicas the template is to have now. 0 for a template that was not started. */
unsigned registry_replicas_wanted(const struct registry_unit *template);

/* From FEATURE_LEVEL_LARGE on, a ChangeUnits command creates at most this many replicas. It leaves further
 * templates without their new ones, which the leader adds with further commands. */
#define REPLICAS_PER_COMMAND REPLICAS_MAX
unsigned registry_replicas_missing(const struct registry_unit *template);

/* NAME@NUMBER.service. The caller owns it. */
char *registry_replica_name(const char *template, uint32_t number);

/* The replica with the number at this index; NULL: it was destroyed. Unlike registry_unit(), this does not
 * let a command change the unit. */
const struct registry_unit *registry_replica(const struct registry *registry,
                                             const struct registry_unit *template, size_t index);
void registry_forget_replica(struct registry *registry, const char *name); /* Before any unit is freed. */

/* The template that keeps this unit as a replica, or NULL. */
const struct registry_unit *registry_replica_template(const struct registry *registry, const char *name);

/* What a user wants of the unit: for a template, of its replicas. */
enum unit_state registry_wanted_state(const struct registry_unit *unit);

/* Changes the numbers of a template's replicas. */
void registry_replicas_add_number(struct registry_replicas *replicas, uint32_t number);
void registry_replicas_remove_number(struct registry_replicas *replicas, uint32_t number); /* It is there. */
