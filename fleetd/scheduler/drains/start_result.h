/* SPDX-License-Identifier: Apache-2.0 */
/* What has become of a unit that a machine was told to run. A program that cannot run there mostly ends at
 * once, and systemd may start it again: for a moment the unit is "active", "failed" or "inactive", and none
 * of these says how it goes on. So a state only counts when it has lasted. */
#pragma once

#include "fleetd/scheduler/state.h"

#define FATE_ACTIVE_MS 1000u /* How long a unit must have been active. */

enum unit_fate {
    FATE_OPEN, /* Not known yet. */
    FATE_GOOD, /* It is as wanted. */
    FATE_DOWN, /* It has failed or ended, and systemd does not start it again; or it lacks a port or a URL. */
};

/* 'generation': what the machine was told last. 'ret_due_ms': when to ask again if the machine tells nothing
 * new; UINT64_MAX: never. */
enum unit_fate scheduler_unit_fate(const struct scheduler *scheduler, const struct host *host,
                                   const struct registry_unit *unit, uint64_t generation,
                                   uint64_t *ret_due_ms);

/* The part of that for the ports of an active copy, or of its pod: FATE_OPEN while it lacks one
 * (copy_state.h), and FATE_DOWN after TimeoutStartSec=. */
enum unit_fate scheduler_port_fate(const struct scheduler *scheduler, const struct host *host,
                                   const struct registry_unit *unit, uint64_t *ret_due_ms);
/* The same for its published URLs (urls/verdict.h). */
enum unit_fate scheduler_url_fate(const struct scheduler *scheduler, const struct host *host,
                                  const struct registry_unit *unit, uint64_t *ret_due_ms);
/* Whether the copy, or its pod, lacks a port or a URL now. */
bool scheduler_lacks_port_or_url(const struct scheduler *scheduler, const struct host *host,
                                 const struct registry_unit *unit);
/* The copy is active, and lacks neither. Only such a copy can take over from another one. */
bool scheduler_is_ready_on(const struct scheduler *scheduler, const struct host *host,
                           const struct registry_unit *unit);
/* Which port or URL the copy lacks, and why; NULL: it lacks none. The caller owns the text. */
char *scheduler_port_text(const struct scheduler *scheduler, const struct host *host,
                          const struct registry_unit *unit);
