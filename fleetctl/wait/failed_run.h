/* SPDX-License-Identifier: Apache-2.0 */
/* Finds a unit's failed run in the journals. In a rollout, older and newer runs write there, too. */
#pragma once

#include "fleetctl/ctl.h"

/* Returns the last journal entries of the latest run that has failed since 'since_usec'; NULL: systemd has
 * logged no such failure. 'machine_id' "": on any machine. 'until_usec' 0: until now. The caller owns the
 * array. */
json_t *failed_run_entries(struct ctl *ctl, const char *unit, const char *machine_id, json_int_t since_usec,
                           json_int_t until_usec);

/* For a run that has failed without an exit: the last entries of the runs that have begun in the period;
 * NULL: there are none. The caller owns the array. */
json_t *failed_run_new_entries(struct ctl *ctl, const char *unit, const char *machine_id,
                               json_int_t since_usec, json_int_t until_usec);

/* For a run that has failed without an exit: the last entries of all runs in the period; NULL: they cannot be
 * read. */
json_t *failed_run_period(struct ctl *ctl, const char *unit, const char *machine_id, json_int_t since_usec,
                          json_int_t until_usec);
