/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out whether journald has read all that ended processes have written to their standard output. The
 * kernel tells it (sock_diag(7)): each process has a connection to journald, which journald closes when it
 * has stored everything from there. What other processes go on writing does not matter. */
#pragma once

#include <stdint.h>

#define JOURNAL_DIRECTORY "/run/systemd/journal"

/* Waits until journald has closed the connections of all ended processes that have this SyslogIdentifier=.
 * 'directory' has journald's socket. Returns 0, -EAGAIN if journald has not by 'until_ms' (now_ms()), or
 * another negative errno if the kernel does not tell. */
int journal_streams_wait(const char *directory, const char *identifier, uint64_t until_ms);

/* The same for this host's journald, which is asked itself if the kernel does not tell. Blocks. Returns 0, or
 * a negative errno: with -EAGAIN journald has too much to do, and may be asked again. */
int journal_sync(const char *identifier);
