/* SPDX-License-Identifier: Apache-2.0 */
/* Why a machine may not go down now (docs/design/liveness.md). The leader checks all of it before the drain,
 * and again before each order. Each function returns a text that the caller owns; NULL: no obstacle. */
#pragma once

#include "fleetd/scheduler/reboots/instances.h"
#include "fleetd/scheduler/reboots/queue.h"
#include "fleetd/scheduler/reboots/stops.h"
#include "raftstore/registry/reboots/reboots.h"

/* The same for all machines: a machine without an active reboot is not ready, or a rollout runs. */
char *reboot_cluster_obstacle(const struct scheduler *scheduler, const struct reboot_consensus *consensus);

/* The machine is not ready, runs a job, or has a vote that the cluster cannot spare. */
char *reboot_machine_obstacle(const struct scheduler *scheduler, const struct reboot_consensus *consensus,
                              const struct registry_reboot *reboot);

/* A unit would not start again. --allow-downtime does not accept that. */
char *reboot_stranded_obstacle(const struct reboot_stops *stops);

/* A unit would be down without --allow-downtime. */
char *reboot_downtime_obstacle(const struct registry_reboot *reboot, const struct reboot_stops *stops);

/* Too many instances of a unit would be down together. */
char *reboot_budget_obstacle(const struct scheduler *scheduler, const struct registry_reboot *reboot,
                             const struct reboot_stops *stops);

/* Why the machine does not take part at present; NULL: it does. */
char *reboot_absence(const struct scheduler *scheduler, const struct reboot_consensus *consensus,
                     const struct registry_machine *machine);
