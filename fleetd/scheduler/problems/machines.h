/* SPDX-License-Identifier: Apache-2.0 */
/* What is wrong with a machine, or with the cluster as a whole. Asking changes nothing. */
#pragma once

#include "fleetd/scheduler/problems/findings.h"
#include "fleetd/scheduler/state.h"

/* How long systemd may be unreachable. "systemctl daemon-reexec" takes less. */
#define SYSTEMD_LOST_MS 3000u

/* How long before its end a certificate is a problem. A machine renews its own much earlier. */
#define CERTIFICATE_WARNING_MS (UINT64_C(30) * 24 * 3600 * 1000)

void problems_find_in_machine(const struct scheduler *scheduler, const char *machine_id,
                              struct findings *out);

/* Voters, spare room, the CA, and the certificates of clients. */
void problems_find_in_cluster(const struct scheduler *scheduler, struct findings *out);

/* Whether a machine should have renewed a certificate that ends at this time. */
bool problems_renewal_is_overdue(const struct scheduler *scheduler, uint64_t end_wall_ms);

/* The voters that are away for a rolling reboot, which is no problem. */
size_t problems_count_rebooting_voters(const struct scheduler *scheduler);
/* Whether the loss of this machine would leave too few voters for a leader. NULL stands for any voter. */
bool problems_majority_needs(const struct scheduler *scheduler, const char *machine_id);
