/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the last journal entries of the units that fail while a command waits, once for each unit. Also
 * decides when the command stops waiting for a unit whose Needs= are not met. */
#pragma once

#include <jansson.h>
#include <stdbool.h>

#include "base/str.h"
#include "fleetctl/ctl.h"

/* How long "apply" waits for a needed unit that does not exist or is not started. Another command may bring
 * it. */
#define NEED_ABSENT_MS 30000

/* Set 'ctl', and leave the rest zero. */
struct failure_log {
    struct ctl *ctl;
    struct strlist told;      /* "UNIT MACHINE" */
    uint64_t absent_until_ms; /* The end of NEED_ABSENT_MS; 0: no need was absent yet. */
};

void failure_log_done(struct failure_log *log);

bool failure_log_has(const struct failure_log *log, const char *unit, const char *machine_id);
/* Adds the unit, and returns whether this is the first call for the unit. 'machine_id': of a global unit;
 * otherwise "". */
bool failure_log_is_new(struct failure_log *log, const char *unit, const char *machine_id);
/* Prints the entries of the run that has failed with 'revision', a rollout or a member of a history. With
 * "decided", later runs are left out. */
void failure_log_print_journal(struct ctl *ctl, const char *unit, const char *machine_id,
                               const json_t *revision);

/* Prints the journal of a failed unit in an answer of POST /wait, unless that was done. */
void failure_log_add(struct failure_log *log, const json_t *unit);

/* Whether further waiting is useless for 'need', the member of an answer about a unit or a rollout. 'log' may
 * be NULL: then only a failure counts. */
bool failure_log_gives_up(struct failure_log *log, const json_t *need);
/* Prints the journal of the unit that has failed in 'need', unless that was done. */
void failure_log_add_need(struct failure_log *log, const json_t *need);
