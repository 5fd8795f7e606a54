/* SPDX-License-Identifier: Apache-2.0 */
/* The output of a run that does not have the run's InvocationID in the journal. journald takes the ID from
 * the process that writes, and a process that ended at once is gone by then: its lines have only the unit's
 * name. */
#pragma once

#include <stddef.h>

#include <systemd/sd-journal.h>

#include "base/str.h"

/* Adds the _STREAM_IDs of such output to 'streams'. 'invocations' are the runs, as hex digits.
 * Changes the journal's matches and its position. Returns the errors of sd-journal. */
int run_streams_find(sd_journal *journal, char *const *invocations, size_t count, struct strlist *streams);
