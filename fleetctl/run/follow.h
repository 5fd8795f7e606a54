/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the jobs of "fleetctl run": prints what they write, as it was written, and waits until they have
 * ended. A new leader, or a machine that is lost, is no reason to give up. */
#pragma once

#include <stdbool.h>

#include "base/str.h"
#include "fleetctl/ctl.h"
#include "fleetctl/run/pipe.h"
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
    bool per_machine;      /* The jobs are those of machines.h, and 'unit' is not stored. */
    struct run_pipe *pipe; /* Has the job's streams; NULL: the output is in the journals. */
    bool is_console;       /* The job only waits for a terminal (protocol/console.h). */
};

enum run_fate {
    RUN_GOES_ON,
    RUN_ENDED,
    RUN_READY,    /* The console waits. */
    RUN_UNWANTED, /* The caller must stop the jobs: their output has no reader any more. */
};

/* Returns the exit status for fleetctl: the command's own one, or whether all of several have succeeded. It
 * is not 0 if output is missing. */
int run_follow(const struct run_follow *run, enum run_fate *ret_fate);
