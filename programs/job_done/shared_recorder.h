/* SPDX-License-Identifier: Apache-2.0 */
/* The shared recorder spares short jobs a process each for their recorders (recorder.h). It is a oneshot that
 * all recorders want and are ordered after, so they stay queued while it runs. It does the work of each
 * recorder that systemd would otherwise start now, and only then cancels that start.
 *
 * It keeps no state, and may end at any moment: systemd then starts the recorders that are left. */
#pragma once

#include <stddef.h>

#include <systemd/sd-bus.h>

/* Does the work of a recorder. 'arguments' are those of its command after the directory. Returns 1 if the
 * recorder must stay queued for another run of the job, otherwise 0 or a negative errno. */
typedef int shared_recorder_work(sd_bus *bus, const char *directory, char *const *arguments, size_t count);

/* Returns after a few seconds at most, or at the first error. 'bus' is a direct connection to systemd. */
void shared_recorder_run(sd_bus *bus, const char *directory, shared_recorder_work *work);
