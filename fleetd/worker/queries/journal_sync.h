/* SPDX-License-Identifier: Apache-2.0 */
/* Waits until journald has stored all that ended processes with this SyslogIdentifier= have written to their
 * standard output. Blocks. */
#pragma once

/* Returns 0, or a negative errno: with -EAGAIN journald has too much to do, and may be asked again. */
int journal_sync(const char *identifier);
