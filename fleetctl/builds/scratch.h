/* SPDX-License-Identifier: Apache-2.0 */
/* Temporary files and child processes that end with fleetctl, even if it is killed. */
#pragma once

#include <sys/types.h>

#include "base/err.h"
#include "base/str.h"

/* Returns the descriptor of a file without a name, in $TMPDIR or /var/tmp, which begins with 'text'. */
int scratch_open(const char *text, struct err *err);
int scratch_write(int fd, const void *bytes, size_t size, struct err *err);

/* Searches argv[0] in $PATH. The program reads the file 'input_fd' from its start, or nothing if that is -1.
 * It shares fleetctl's standard error. 'environment' has further variables, and may be NULL. Returns the
 * process ID, or a negative errno. */
pid_t scratch_start(const char *const *argv, const struct strlist *environment, int input_fd, int output_fd);

/* Takes a result of scratch_start(). Returns the exit status as a shell would. */
int scratch_wait(pid_t pid);

/* Starts a process that removes the directory when fleetctl has ended, in whatever way. */
void scratch_remove_at_end(const char *path);
