/* SPDX-License-Identifier: Apache-2.0 */
/* How fleetd follows a fleet-move that it has started: by its files, its service and its progress. */
#pragma once

#include <stdint.h>

#define MOVES_DIRECTORY     "/run/fleet/moves"
#define MOVE_SERVICE_PREFIX "fleetd-move-" /* Of the services that run the tasks of moves. */

/* The sender keeps this at the beginning of its standard output. */
struct transfer_progress {
    uint64_t pass, done_bytes, total_bytes;
    uint64_t pause_ms, has_copy, age_ms, copy_wall_ms, tag, empty; /* Of a mirror (protocol/move_task.h). */
    uint64_t generation, is_damaged, condition, digest; /* An older fleetd reads only the fields above. */
    uint64_t lacks_space;
};
