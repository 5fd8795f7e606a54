/* SPDX-License-Identifier: Apache-2.0 */
/* Up to version 2.7, instances of a template could announce one port on one machine, as with SO_REUSEPORT.
 * They need that for their failover, so an upgrade marks the templates whose instances do it. Pure. */
#pragma once

#include "raftstore/registry/registry.h"

/* A port of the instance that another instance of its template has on its machine; 0: there is none. */
unsigned registry_shared_port(const struct registry *registry, const struct registry_unit *unit);

/* Whether the instance may be placed beside others of its template that have its ports. */
bool registry_may_share_ports(const struct registry *registry, const struct registry_unit *unit);

/* For the registry itself: marks the unit's template if the unit shares a port. */
void registry_keep_shared_port(struct registry *registry, const struct registry_unit *unit);
