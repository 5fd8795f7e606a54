/* SPDX-License-Identifier: Apache-2.0 */
/* How services reach each other. As under Compose, a service reaches every TCP port of the services with
 * which it shares a network: each gets AllPorts=yes, and a Needs= for the others. Announce= has the ports
 * that the service itself names, which fleet probes, and UDP. Only depends_on and links order the starts. */
#pragma once

#include "fleetctl/convert/draft.h"

/* Reads the service's names and dependencies, and marks the jobs among these. */
void links_read(struct draft *d);

/* Finds the ports that the service's own keys, its Dockerfile and its container in Docker give. */
void links_read_ports(struct draft *d);

/* Takes one item of "ports". */
void links_add_published(struct draft *d, struct node *item);

/* Whether the service's container publishes other ports than "ports" names. */
bool links_ports_differ(const struct draft *d);

/* The name of one of the service's ports in Announce=; "": it is the first, and has none. */
const char *links_port_name(const struct draft *d, const char *port);

/* Adds Announce=, AllPorts=, Needs= and MachineOf= to all services, after their keys are converted. */
void links_connect(struct project *p);
