/* SPDX-License-Identifier: Apache-2.0 */
/* Kills the processes of a command, also after fleet-stream itself was killed (docs/design/streams.md). They
 * are the members of its session, the processes that have its standard input, and all their descendants.
 * Their description is a file in the working directory, which belongs to this instance of the service. */
#pragma once

#include <sys/types.h>

/* 'input' is an end of the input's pipe, or a terminal. 'session' is 0 before the command starts. */
int guard_arm(int input, pid_t session);
void guard_disarm(void);

/* Does nothing unless the guard is armed. Also kills the descendants of the caller. */
void guard_kill(void);
