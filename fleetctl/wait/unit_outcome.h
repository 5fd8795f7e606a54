/* SPDX-License-Identifier: Apache-2.0 */
/* Reports what a command has achieved for a unit. It compares the unit in an answer of POST /wait
 * (docs/api) with the command's goal. Successes go to stdout, everything else to stderr. */
#pragma once

#include <stdbool.h>

#include <jansson.h>

#include "fleetctl/wait/wait.h"

#define OUTCOME_NOTES_MAX 5 /* The number of lines of one kind. */

struct outcome_goal {
    struct ctl *ctl;
    enum wait_for what;
    const json_t *generations; /* Name -> the generation of the change. */
    const json_t *leaving;     /* For WAIT_ELSEWHERE: the machines that the units should leave. */
    bool quiet;                /* Successes are not reported. */
};

const char *outcome_wanted(enum wait_for what); /* For example "launched". */

/* Whether to check a settled unit again: a machine that may still run it has been silent only for a
 * moment, and will soon answer or be lost. */
bool outcome_is_early(const struct outcome_goal *aim, const json_t *unit);

/* Reports a settled unit. Returns an enum ctl_exit. *ret_arrived: the unit is as the command wants it. */
int outcome_report(const struct outcome_goal *aim, const json_t *unit, bool *ret_arrived);

/* Reports that the deadline has passed. 'unit' is the last answer about the unit, or NULL. Returns an enum
 * ctl_exit. */
int outcome_report_late(const struct outcome_goal *aim, const char *name, const json_t *unit);
