/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes the data of sticky units, and its old copies. With --dry-run, the same requests only check and
 * list. */
#pragma once

#include "fleetctl/ctl.h"

/* For an item of GET /moves: whether it has left an old copy, and the id of the machine with that copy. */
bool clean_has_copy(const json_t *move);
const char *clean_keeper(const json_t *move);
/* Deletes that copy. Returns an enum ctl_exit. */
int clean_copy(struct ctl *ctl, const char *unit, const json_t *move, bool force);

/* Deletes the unit's data on its home, and the 'further' data that the home has not recorded (or NULL).
 * Returns an enum ctl_exit. */
int clean_state(struct ctl *ctl, const char *unit, json_t *further);
