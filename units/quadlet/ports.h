/* SPDX-License-Identifier: Apache-2.0 */
/* The ports of a container or pod on its host: those of PublishPort=, and the private ones, which fleet
 * publishes for Announce= (docs/design/discovery.md). */
#pragma once

#include "units/quadlet/quadlet.h"
#include "units/service.h"

#define QUADLET_PORTS_MAX 128u /* Further ports of a unit's ranges are not taken. */

/* False if the container uses the network of a pod or of another container. */
bool quadlet_has_own_network(const struct quadlet *quadlet);

/* Whether the word in Network= is Podman's default network, or one of its modes. */
bool quadlet_network_is_builtin(const char *name);
bool quadlet_can_publish(const struct quadlet *quadlet);

/* The value of PublishPort= for an announced port. The caller owns it. */
char *quadlet_publish_value(const struct service_rules *rules, const struct announced_port *port);

/* Adds the ports of PublishPort= to the rules, and marks the private ones among the announced ports. */
void quadlet_imply_ports(struct service_rules *rules, const struct quadlet *quadlet,
                         const struct unit_file *file);

struct requirements;

/* Refuses AllPorts=yes for a unit to which Podman cannot lead a port of the host. */
int quadlet_check_all_ports(const struct requirements *r, struct err *err);
