/* SPDX-License-Identifier: Apache-2.0 */
/* Starts a command in a unit's container through its OCI runtime, with the settings of the container's first
 * process. "podman exec" can lose output (docs/design/streams.md). */
#pragma once

#include <sys/ioctl.h>

#include "programs/stream/unit.h"

struct container_command {
    char **argv;
    const int *ends;           /* Its three standard streams, unless it has a terminal. */
    const char *terminal_type; /* "": it has none. */
    struct winsize size;
    const char *user;                /* USER[:GROUP]; "": that of the container. */
    const struct strlist *variables; /* NAME=VALUE; they replace those of the container. */
    /* Set by container_start(). */
    pid_t pid;    /* A child of the caller, which must be a subreaper. */
    int terminal; /* The master. */
};

/* Leaves files with secrets in the working directory.
 * -ENOEXEC: the runtime has failed. It writes its reasons to ends[2], and so does Podman. */
int container_start(const struct exec_unit *unit, struct container_command *command, struct err *err);
