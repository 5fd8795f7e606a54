/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's own commands to the registry: registrations, the founding, and the feature level. */
#pragma once

#include "fleetd/leader/leader.h"

/* For store_propose(): logs a command that was not applied. */
void leader_log_outcome(enum store_outcome outcome, const struct registry_result *result, const char *reason,
                        void *data);

/* Like store_propose(), for a command that a machine's word causes. The machine pays for its events. */
void leader_propose_for_machine(struct leader *leader, const Fleet__Command *command, store_done *done,
                                void *data);

/* Registers a machine, or what is new about it. */
void leader_register(struct leader *leader, const Fleet__RegisterMachine *machine, store_done *done,
                     void *data);

/* Whether the founder's first command is applied, which gives the cluster its identity. */
bool leader_cluster_exists(const struct leader *leader);
/* Proposes that command. Ends fleetd if the authority's key
 * cannot be read. */
void leader_found_cluster(struct leader *leader);

/* Raises the cluster's feature level once every machine has a higher one. Called once a second. */
void leader_raise_level(struct leader *leader);
