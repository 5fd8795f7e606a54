/* SPDX-License-Identifier: Apache-2.0 */
/* A pattern or label neither repeats nor interrupts a run. It passes over finished jobs and the services of
 * timers, which a user must name. */
#pragma once

#include "fleetctl/changes/cluster_units.h"

enum pattern_verb {
    PATTERN_LOAD,
    PATTERN_START,
    PATTERN_RESTART, /* It also passes over jobs that have not finished. */
};

/* Removes such units from 'names', which 'arg' has matched in 'stored', and prints why. Does nothing if 'arg'
 * is a name. With
 * PATTERN_START, appends to 'to_load' those that their timers need loaded. Fails like ctl_api_call(). */
int pattern_jobs_skip(struct cluster_units *stored, const char *arg, enum pattern_verb verb,
                      struct strlist *names, struct strlist *to_load, struct err *err);
