/* SPDX-License-Identifier: Apache-2.0 */
/* Whose 'served_ports' count for a unit, and how they pass to a renamed one (docs/design/rollouts.md). Pure.
 */
#pragma once

#include "base/name_set.h"
#include "raftstore/registry/registry.h"

/* The pod of a container that does not end by itself. Otherwise the unit. */
const struct registry_unit *registry_port_owner(const struct registry *registry,
                                                const struct registry_unit *unit);

/* Adds the numbers and protocols of the ports that the unit or its replicas have served. */
void registry_list_served_ports(const struct registry *registry, const char *name, struct name_set *ports);
/* A new unit, or its replicas, must serve those of these ports that they announce. */
void registry_inherit_served_ports(struct registry *registry, const char *name, const struct name_set *ports);
