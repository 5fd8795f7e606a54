/* SPDX-License-Identifier: Apache-2.0 */
/* The notes of ended runs on this host's disk: one file for each, with the run's InvocationID as its name.
 * They outlive fleetd and a reboot. */
#pragma once

#include <stdbool.h>

#include "base/err.h"
#include "fleetd/agent/jobs/run_note.h"

/* Calls 'each' for every note. Removes damaged notes and what interrupted writes have left. The first note
 * creates the directory. */
int run_files_open(const char *directory, void (*each)(const struct agent_run *run, void *data), void *data,
                   struct err *err);

/* False: there is no such note. */
bool run_files_read(const char *directory, const char *invocation, struct agent_run *ret);

/* The rest may wait for the disk: not for the event loop. */

int run_files_write(const char *directory, const struct agent_run *run, struct err *err);
void run_files_remove(const char *directory, const char *invocation);
void run_files_remove_links(const char *directory); /* Those whose notes are gone (run_note_link()). */
/* After this the note is there even after a power cut. */
int run_files_sync(const char *directory, const char *invocation, struct err *err);
