/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the transient unit of "fleetctl run": a job with the command, and what the options say of it. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"
#include "base/str.h"
#include "fleetctl/options.h"
#include "fleetctl/run/like.h"
#include "units/file.h"

/* Reads the text for the command's standard input from 'fd' to its end. *ret is base64, or NULL if there was
 * nothing to read. Fails with -E2BIG as soon as it is more than a unit file has room for. */
int run_unit_read_input(int fd, char **ret, struct err *err);

struct run_unit {
    const struct ctl_options *options;
    const struct strlist *command; /* Empty only if the model is a container. */
    const char *unit;              /* Its name. */
    const struct run_model *model; /* The unit of --like, or NULL. */
    const char *label;             /* Marks the output of this run in the journals. */
    const char *machine_id;        /* The only machine for it; NULL: any. */
    const char *input;             /* The standard input as base64; NULL: none. */
    const char *pipe_id; /* Its standard streams go through this relay; NULL: output goes to the journal. */
    bool pipes_input;    /* The relay also has its standard input. */
    bool is_console;     /* The container waits for a terminal. */
};

/* Whether there are several runs, which are instances of a template. */
bool run_unit_is_array(const struct ctl_options *options);

/* Whether there is one job for each of several machines (machines.h). */
bool run_unit_is_per_machine(const struct ctl_options *options);

/* Returns "Name=value" of a property that may begin with a section, as in "Service.Name=value". */
const char *run_unit_property_name(const char *property);

/* The caller owns *ret. Fails with -EINVAL or -E2BIG if the command, an option or a property is wrong. */
int run_unit_new(const struct run_unit *run, struct unit_file **ret, struct err *err);
