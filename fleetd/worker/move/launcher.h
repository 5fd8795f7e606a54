/* SPDX-License-Identifier: Apache-2.0 */
/* The launcher is one service that starts the tasks of all mirrors of a host. A service for each task would
 * cost several times as much as a round without a change.
 *
 * Its standard input is a socket pair with fleetd. Each packet has the arguments of one fleet-move, each with
 * a NUL behind it, and the task's descriptors. The launcher ends after fleetd, with its last task. */
#pragma once

#include <stddef.h>

#include "base/err.h"
#include "base/str.h"

#define LAUNCHER_OPTION  "--launcher"
#define LAUNCHER_SUCCESS '\0' /* After a task has succeeded, this is the last byte of its standard error. */

enum launcher_fd { LAUNCHER_ERROR, LAUNCHER_OUTPUT, LAUNCHER_INPUT, LAUNCHER_FD_COUNT };

/* The input may be -1. Returns a negative errno. */
int launcher_send(int socket, const struct strlist *argv, const int fds[static LAUNCHER_FD_COUNT]);

/* Does what fleet-move does with these arguments, and returns its exit status. */
typedef int launcher_command(int argc, char **argv);

/* 'argv' is that of main(): the program, LAUNCHER_OPTION, and the path of fleet-move. While that path leads
 * to this very program, a task's process calls 'command'. SIGPIPE must be ignored. */
int launcher_serve(char **argv, launcher_command *command, struct err *err);
