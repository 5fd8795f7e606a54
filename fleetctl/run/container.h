/* SPDX-License-Identifier: Apache-2.0 */
/* Gives the command and the options of "fleetctl run" to a job that is a container. Pure. */
#pragma once

#include "fleetctl/options.h"
#include "units/file.h"

enum container_streams {
    STREAMS_JOURNAL,
    STREAMS_PIPE,
    STREAMS_TERMINAL, /* The container only waits (protocol/console.h). */
};

struct run_container {
    const char *unit;
    const struct run_options *options;
    const struct strlist *command;   /* May be empty. */
    const struct strlist *variables; /* NAME=VALUE */
    const char *directory;           /* NULL: the model's. */
    enum container_streams streams;
    bool is_array; /* "%i" in the command is the number of the run. */
};

/* 'job' has the model's options (like.h). Fails with -EINVAL. */
int run_container_complete(struct unit_file *job, const struct run_container *run, struct err *err);

/* Names the container's file after its service. */
void run_container_name(struct unit_file *job, const char *unit);

/* Whether the container can have the first process that a terminal needs. */
bool run_container_can_wait(const struct unit_file *file);
