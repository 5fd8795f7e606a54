/* SPDX-License-Identifier: Apache-2.0 */
/* Prints a message if the process dies of a signal. For most damaged files libraft 0.15 returns an error, but
 * some make it free memory twice (docs/design/consensus.md §6). This message tells the administrator why
 * fleetd does not start. */
#pragma once

/* From now on, SIGABRT, SIGBUS or SIGSEGV writes 'text' and a newline to stderr before the process dies. The
 * text is copied. There is one message at a time. crash_message_clear() ends this. */
void crash_message_set(const char *text);
void crash_message_clear(void);
