/* SPDX-License-Identifier: Apache-2.0 */
/* The commands about moves that copy a unit's state. Those without another comment return an enum ctl_exit.
 */
#pragma once

#include "fleetctl/ctl.h"

/* 'machine_id' is NULL if the leader chooses. */
int move_state(struct ctl *ctl, const char *unit, const char *machine_id);
int move_state_cancel(struct ctl *ctl, const char *unit);

/* Moves all units that have their home on these machines, or only checks that it can. 'moved' is an object
 * that gets their names as keys. */
int move_state_off(struct ctl *ctl, const json_t *machine_ids, bool only_check, json_t *moved);

/* Prints the error of a request about a unit. */
int move_fail(const struct ctl *ctl, const struct err *err, int r, const char *action, const char *name);
/* For an item of GET /moves. */
bool move_is_in(const json_t *move, const char *phase);
bool move_is_kind(const json_t *move, const char *kind);
/* Returns the reply's "directories" as one text, which the caller owns. */
char *move_directories_text(const json_t *reply);
