/* SPDX-License-Identifier: Apache-2.0 */
/* Asks systemd from which file it has begun each run of a unit (its FragmentPath). A file of the host with
 * another content is in the unit's report. If the revision refuses such a file, the agent's start has failed,
 * too. Nothing is stopped for it. files/claim.h prevents such a start wherever it can see the file. */
#pragma once

#include "fleetd/agent/report.h"
#include "fleetd/agent/state.h"

/* Call it before a start. Returns false if systemd must first forget a file that the host has removed. */
bool loaded_file_prepare_start(struct local_unit *unit);

/* Asks about a run that is new. Returns false while the unit's report must wait for the answer. */
bool loaded_file_review(struct agent *agent, struct local_unit *unit);

void loaded_file_fill_report(const struct local_unit *unit, struct unit_report *report);
