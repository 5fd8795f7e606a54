/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the jobs of "fleetctl run": prints what they write, as it was written, and waits until they have
 * ended. A new leader, or a machine that is lost, is no reason to give up. */
#pragma once

#include <stdbool.h>

#include "base/str.h"
#include "fleetctl/ctl.h"
#include "units/file.h"

enum run_exit {
    RUN_EXIT_LATE = 124,   /* --deadline, or the job's own time limit, as timeout(1). */
    RUN_EXIT_FAILED = 125, /* fleetctl itself, or the cluster. */
    RUN_EXIT_UNREAD = 141, /* 128 and SIGPIPE: nobody reads the output any more. */
};

/* Tells the command's own jobs from later ones with the same names. */
struct run_launch {
    char hash[UNIT_HASH_SIZE]; /* Of the unit file, which its label makes unique. */
    json_int_t version;        /* Of the registry, after the start; 0: any start counts. */
};

struct run_follow {
    struct ctl *ctl;
    const char *unit;           /* The unit, or the template of several. */
    const char *label;          /* Marks their output. */
    const struct strlist *jobs; /* The unit, or the instances of the template. */
    const struct run_launch *launch;
};

/* Returns the exit status for fleetctl: the command's own one, or whether all of several have succeeded.
 * *ret_ended: nobody needs the unit any more, because all have ended, or because a pipeline has. */
int run_follow(const struct run_follow *run, bool *ret_ended);
