/* SPDX-License-Identifier: Apache-2.0 */
/* How services reach each other. In Compose, each one reaches every port of the others by name. In a cluster,
 * a service must announce its ports, so they are inferred: from "expose" and "ports", from the addresses that
 * other services name, and from well-known images. A service whose port stays unknown shares a machine and a
 * Podman network with its clients. */
#pragma once

#include "fleetctl/convert/draft.h"

/* Reads the service's names and dependencies, and marks the jobs among these. */
void links_read(struct draft *d);

/* Each takes one item of the service's list. */
void links_add_published(struct draft *d, struct node *item);
void links_add_exposed(struct draft *d, struct node *item);

/* Adds Announce=, Needs= and MachineOf= to all services, after their keys are converted. */
void links_connect(struct project *p);
