/* SPDX-License-Identifier: Apache-2.0 */
/* Judges a machine's report about a unit: an item of GET /state (docs/api, UnitState). */
#pragma once

#include <stdbool.h>

#include <jansson.h>

/* Whether the unit has failed on this machine, or systemd has refused to start it. systemd's own states do
 * not show the latter: the unit is "inactive", or a process of an older content is running. */
bool unit_report_has_failed(const json_t *state);

/* Whether a stored unit, an item of GET /units, is a job that has ended without success. */
bool unit_report_is_failed_job(const json_t *unit);
