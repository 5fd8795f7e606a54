/* SPDX-License-Identifier: Apache-2.0 */
/* The copies of a unit (raftstore/registry/copies.h), together with what their machines report.
 *
 * The registry says what a machine is to run. The machine may still have an earlier revision, and a registry
 * below FEATURE_LEVEL_COPIES does not record the revisions of all copies. So a copy that is not the current
 * one keeps the unit file that its machine reports, and gets the recorded one if the machine has none. */
#pragma once

#include "fleetd/scheduler/state.h"

/* The revision that the host runs of the unit, or is about to start, and what it requires. Borrowed until the
 * registry changes. */
const struct registry_content *scheduler_content_on(const struct scheduler *scheduler,
                                                    const struct host *host,
                                                    const struct registry_unit *unit);
const struct requirements *scheduler_requirements_on(const struct scheduler *scheduler,
                                                     const struct host *host,
                                                     const struct registry_unit *unit);

/* Whether the host keeps an earlier revision of a global unit, because the rollout has not reached it. */
bool scheduler_holds_back(const struct host *host, const struct registry_unit *unit);

/* The generation that the host is to carry out of a unit that is wanted there. */
uint64_t scheduler_generation_on(const struct host *host, const struct registry_unit *unit);

/* Whether the unit is launched, but the last assignment to the host has only loaded it. Until the next one,
 * scheduler_part() repeats that assignment, and scheduler_wanted_part() has the start. */
bool scheduler_is_still_loaded(const struct host *host, const struct registry_unit *unit);
void scheduler_wanted_part(const struct scheduler *scheduler, const char *machine_id,
                           const struct registry_unit *unit, struct scheduler_part *ret);

/* The earlier generation with which the host can keep its loaded or running copy while a change waits; 0:
 * none. If that is assigned, scheduler_part() has the reported revision. */
uint64_t scheduler_repeatable_generation(const struct scheduler *scheduler, const struct host *host,
                                         const struct registry_unit *unit);

/* The generation to which the unit file in the report belongs. A machine reports a file as soon as it is
 * written, but its generation only when that is carried out. 'copy' is the one on that machine, or NULL. */
uint64_t scheduler_reported_generation(const struct registry_copy *copy,
                                       const struct scheduler_report *report);
